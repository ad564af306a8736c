site_name: crossfade
site_description: Unsupervised domain adaptation for video semantic segmentation, from synthetic to real driving video.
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
  - Walkthroughs:
      - From videos to a model: own-footage.md
      - From a simulator to a table: simulator-to-table.md
      - Thirty runs on a cluster: thirty-runs.md
  - Data and models:
      - Data:
          - Your own data: own-data.md
          - Learn from a few labels: few-labels.md
          - Data sets: data-sets.md
      - Models:
          - Load a model: use-a-model.md
          - Did it help?: verdict.md
          - Predict and deploy: deploy.md
          - Speed: speed.md
  - Methods:
      - The recipe: recipe.md
      - All methods: methods/index.md
      - STCL: methods/stcl.md
      - Self-training and teachers: methods/self-training.md
      - Video networks: methods/video-networks.md
      - Extend: extend.md
  - Experiments:
      - Bundled experiments: experiments.md
      - params.yaml: params.md
      - Compare runs: compare.md
      - Results: results.md
  - Machines:
      - GPUs: gpu.md
      - Clusters and servers: clusters.md
      - Failures and resuming: reliability.md
  - Reference:
      - Concepts and files: reference/concepts.md
      - Command line: reference/command-line.md
      - Environment variables: environment.md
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
  - Contributing: contributing.md
