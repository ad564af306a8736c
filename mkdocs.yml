site_name: crossfade
site_description: Adapt a video segmentation model trained on synthetic driving video to real video, without labels.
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
  - Use:
      - First run: first-run.md
      - The recipe: recipe.md
      - Own footage: own-footage.md
      - Own data: own-data.md
      - Use a model: use-a-model.md
      - Verdict: verdict.md
      - Speed: speed.md
  - Experiments:
      - Experiments: experiments.md
      - Data sets: data-sets.md
      - params.yaml: params.md
      - Compare: compare.md
      - Results: results.md
      - Few labels: few-labels.md
      - Teachers: teachers.md
      - Source-free adaptation: source-free.md
  - Methods:
      - methods/index.md
      - Self-training: methods/self-training.md
      - STCL: methods/stcl.md
      - Video networks: methods/video-networks.md
      - Extend: extend.md
  - Machines:
      - Clusters: clusters.md
      - Ray: ray.md
      - Kubernetes: kubernetes.md
      - Servers: servers.md
      - Environment variables: environment.md
      - Reliability: reliability.md
  - Reference:
      - Command line: reference/command-line.md
      - Concepts and files: reference/concepts.md
      - Public API: reference/api.md
      - Bases of extensions: reference/extensions.md
      - Losses: reference/losses.md
      - Metrics: reference/metrics.md
      - Options of experiments: reference/training.md
      - Options of data sets: reference/datasets.md
      - Options of networks: reference/models.md
      - Options of methods: reference/methods.md
      - Options of teachers: reference/teachers.md
  - Contributing: contributing.md
