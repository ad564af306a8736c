"""Released commands that run rows of `benchmarks.accuracy`."""
