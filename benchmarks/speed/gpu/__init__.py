"""What `make gpu` runs: the `checks` of a `project` on rendered data, which `watch` measures."""
