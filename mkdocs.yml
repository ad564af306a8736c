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
            show_submodules: true
            separate_signature: true
            show_signature_annotations: true
            members_order: source
            filters: ["!^_"]
            heading_level: 2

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
  - Get started:
      - Install: install.md
      - From videos to a model: own-footage.md
      - From a simulator to a table: simulator-to-table.md
      - Next week: next-week.md
      - Thirty runs on a cluster: clusters.md
  - How to:
      - Check and improve a model:
          - Did it help?: verdict.md
          - Learn from a few labels: few-labels.md
      - Use a model:
          - Predict and deploy: deploy.md
          - Load a model: use-a-model.md
      - Run experiments:
          - Your own data: own-data.md
          - Published data sets: data-sets.md
          - Bundled experiments: experiments.md
          - params.yaml: params.md
          - Compare runs: compare.md
          - Extend: extend.md
      - Machines:
          - GPUs: gpu.md
          - Kubernetes and servers: servers.md
          - Failures and resuming: reliability.md
  - Results:
      - Accuracy: results.md
      - Speed: speed.md
  - Methods:
      - The default recipe: recipe.md
      - All methods: methods/index.md
      - STCL: methods/stcl.md
      - Self-training and teachers: methods/self-training.md
      - Video networks: methods/video-networks.md
  - Reference:
      - Concepts and files: reference/concepts.md
      - Command line: reference/command-line.md
      - Formats and unusual files: reference/formats.md
      - Keys of params.yaml: reference/params.md
      - Environment variables: environment.md
      - Changelog: changelog.md
      - Options:
          - Experiments: reference/training.md
          - Data sets: reference/datasets.md
          - Networks: reference/models.md
          - Methods: reference/methods.md
          - Teachers: reference/teachers.md
      - Python:
          - Public API: reference/api.md
          - Base classes: reference/extensions.md
          - Losses: reference/losses.md
          - Metrics: reference/metrics.md
  - Development:
      - Contributing: contributing.md
      - Benchmarks: benchmarks.md
      - What the tests cover: tests.md
