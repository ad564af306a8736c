site_name: crossfade
site_description: Unsupervised domain adaptation for video semantic segmentation, from synthetic to real video.
docs_dir: docs
site_dir: site
use_directory_urls: false   # the pages open from the file system too
strict: true

theme:
  name: material
  font: false               # the reader's fonts: no page asks another server for anything
  features: [navigation.tabs, navigation.sections, navigation.top, navigation.footer, content.code.copy, toc.follow]
  icon:
    repo: material/source-branch
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: black, accent: indigo, toggle: {icon: material/weather-night, name: Switch to dark mode}}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: black, accent: indigo, toggle: {icon: material/weather-sunny, name: Switch to light mode}}
extra:
  generator: false
  polyfills: [assets/iframe-worker.js]   # search works without a server
extra_css: [assets/site.css]
hooks: [docs/hooks.py]
exclude_docs: |
  *.py
  __pycache__

plugins:
  - search
  - offline
  - mkdocstrings:
      handlers:
        python:
          paths: [.]
          options:
            docstring_style: google
            docstring_section_style: list
            show_root_heading: true
            show_root_full_path: true
            show_source: false
            separate_signature: true
            show_signature_annotations: true
            members_order: source
            filters: ["!^_"]
            heading_level: 3

markdown_extensions:
  - admonition
  - attr_list
  - tables
  - toc: {permalink: true, toc_depth: 3}
  - pymdownx.superfences
  - pymdownx.highlight
  - pymdownx.inlinehilite

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - Home: index.md
  - Manual:
      - The pipeline:
          - install.md
          - simulator-to-table.md
      - Data:
          - own-data.md
          - data-sets.md
      - How it works:
          - recipe.md
          - Methods: methods/index.md
      - Experiments:
          - params.md
          - experiments.md
          - extend.md
      - Machines:
          - clusters.md
          - gpu.md
          - reliability.md
      - Measurements:
          - results.md
          - speed.md
      - One model:
          - own-footage.md
          - few-labels.md
      - Deployment:
          - deploy.md
          - serve.md
  - Reference:
      - reference/concepts.md
      - reference/command-line.md
      - reference/params.md
      - reference/formats.md
      - reference/adapt.md
      - reference/loading.md
      - reference/prediction.md
      - reference/metrics.md
      - reference/machines.md
      - reference/environment.md
      - Kubernetes and servers: servers.md
      - Changelog: changelog.md
      - Methods in detail:
          - reference/recipe.md
          - methods/stcl.md
          - methods/self-training.md
          - methods/video-networks.md
      - Options:
          - Experiments: reference/options/experiments.md
          - Data sets: reference/options/data-sets.md
          - Networks: reference/options/networks.md
          - Temporal modules: reference/options/temporal-modules.md
          - Methods: reference/options/methods.md
          - Teachers: reference/options/teachers.md
      - Python:
          - crossfade: reference/api.md
          - crossfade.extend: reference/extensions.md
  - Development:
      - Contributing: contributing.md
      - Benchmarks: benchmarks.md
      - What the tests cover: tests.md
