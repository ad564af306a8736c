# The pipeline: its stages and their dependencies. `dvc dag` draws it.
#
# A shell runs each `cmd` before params.yaml is validated, so names from params.yaml are never pasted into a command.
# `${item}` expands to quoted options (--pair street --recipe stcl --seed 0); other stages read their names from `meta`.
#
# `meta` also declares a stage's resources on a cluster: gpu, cpus, memory (GiB), hours, and whether it resumes after its
# time limit. `Resources` in crossfade/pipeline/engines/graph.py has the defaults. With `gpu_if`, a stage gets a GPU only
# if its section of params.yaml has the given values. `local` stages read files that other machines may lack; without a
# shared disk they run where the flow was started. Changing any of these reruns no stage. With `max_cpus`, a stage gets
# its GPU's share of a node's cores, up to that number.
vars:
  - teachers: {}   # for a params.yaml without that section

stages:
  versions:   # records inputs outside params.yaml: the content of data, the renderer, label spaces, source models
    cmd: python -m stages.versions
    always_changed: true   # the check takes a second; other stages rerun only if it finds a change
    meta: {local: true}
    params: [data_sets, networks]
    outs:
      - paths.yaml:
          cache: false
          persist: true   # edited by the user
      - artifacts/versions.json:
          cache: false
          persist: true   # kept, so that it is rewritten only if something has changed
      - artifacts/data/none:           # these two are empty placeholders for a pair with `source: none`
          cache: false
          persist: true
      - artifacts/optical_flow/none:
          cache: false
          persist: true

  download:
    matrix: {data-set: "${data_sets}"}
    cmd: python -m stages.download ${item}
    params:
      - data_sets.${item.data-set}
      - artifacts/versions.json: ["data_sets.${item.data-set}"]
    outs:
      - artifacts/data/${item.data-set}
    meta: {local: true}

  optical_flow:
    matrix: {data-set: "${data_sets}"}
    cmd: python -m stages.optical_flow ${item}
    params: ["optical_flow.${item.data-set}"]
    deps:
      - artifacts/data/${item.data-set}
    outs:
      - artifacts/optical_flow/${item.data-set}:
          persist: true   # videos that are done are kept when it is interrupted
    meta: {gpu_if: {estimator: raft}, resumes: true}

  index:
    foreach: ${pairs}
    do:
      cmd: python -m stages.index
      meta: {pair: "${key}", refers: true}   # stages that read the index also read the frames and optical flow in it
      params:
        - pairs.${key}
        - artifacts/versions.json: ["label_spaces.${item.label_space}"]   # its hash is part of what later stages read
      deps:
        - artifacts/data/${item.source}
        - artifacts/data/${item.target}
        - artifacts/optical_flow/${item.source}
        - artifacts/optical_flow/${item.target}
      outs:
        - artifacts/pairs/${key}

  pretrain:
    matrix: {pair: "${pairs}", network: "${networks}", seed: "${seeds}"}
    cmd: python -m stages.pretrain ${item}
    params:
      - pairs.${item.pair}
      - networks.${item.network}
      - pretraining
      - artifacts/versions.json: ["networks.${item.network}"]   # the weights of the model that it starts from
    deps:
      - artifacts/pairs/${item.pair}/source.json
    outs:
      - artifacts/pretrained/${item.pair}/seed-${item.seed}/${item.network}
    meta: {gpu: 1, max_cpus: 16, memory: 8, resumes: true}

  # The next three write beside the pretrained networks, so that the recipes, which read that whole folder, follow them.
  teach:
    matrix: {pair: "${pairs}", teacher: "${teachers}", seed: "${seeds}"}
    cmd: python -m stages.teach ${item}
    params:
      - pairs.${item.pair}
      - teachers.${item.teacher}
      - artifacts/versions.json: ["teachers.${item.teacher}"]   # the weights of a model that it names
    deps:
      - artifacts/pairs/${item.pair}
    outs:
      - artifacts/pretrained/${item.pair}/seed-${item.seed}/${item.teacher}.teacher
    meta: {gpu: 1, max_cpus: 16, memory: 8, resumes: true}   # from its feature cache

  # These two do nothing unless a recipe of the network learns from the teacher, which `learned` says.
  candidates:   # stores the probabilities of all who vote on the pseudo-labels, after training any further students
    matrix: {pair: "${pairs}", teacher: "${teachers}", network: "${networks}", seed: "${seeds}"}
    cmd: python -m stages.candidates ${item}
    params:
      - pairs.${item.pair}
      - teachers.${item.teacher}
      - artifacts/versions.json: [code.voting, "learned.${item.teacher}.${item.network}"]
    deps:
      - artifacts/pairs/${item.pair}
      - artifacts/pretrained/${item.pair}/seed-${item.seed}/${item.teacher}.teacher
      - artifacts/pretrained/${item.pair}/seed-${item.seed}/${item.network}
    outs:
      - artifacts/pretrained/${item.pair}/seed-${item.seed}/${item.teacher}.${item.network}.candidates
    meta: {gpu: 1, max_cpus: 16, memory: 8, resumes: true}

  label:
    matrix: {pair: "${pairs}", teacher: "${teachers}", network: "${networks}", seed: "${seeds}"}
    cmd: python -m stages.label ${item}
    params:
      - pairs.${item.pair}
      - teachers.${item.teacher}
      - artifacts/versions.json: ["learned.${item.teacher}.${item.network}"]
    deps:
      - artifacts/pairs/${item.pair}
      - artifacts/pretrained/${item.pair}/seed-${item.seed}/${item.teacher}.teacher
      - artifacts/pretrained/${item.pair}/seed-${item.seed}/${item.network}
      - artifacts/pretrained/${item.pair}/seed-${item.seed}/${item.teacher}.${item.network}.candidates
    outs:
      - artifacts/pretrained/${item.pair}/seed-${item.seed}/${item.teacher}.${item.network}.labels
    meta: {gpu: 1, max_cpus: 16, memory: 8}

  adapt:
    matrix: {pair: "${pairs}", recipe: "${recipes}", seed: "${seeds}"}
    cmd: python -m stages.adapt ${item}
    params: ["pairs.${item.pair}", networks, adaptation, "recipes.${item.recipe}"]
    deps:
      - artifacts/pairs/${item.pair}
      - artifacts/pretrained/${item.pair}/seed-${item.seed}
    outs:
      - artifacts/models/${item.pair}/${item.recipe}/seed-${item.seed}
      - artifacts/trained/${item.pair}/seed-${item.seed}/${item.recipe}.json:   # identifies the model, for `continue`
          cache: false
    meta: {gpu: 1, max_cpus: 16, memory: 8, resumes: true}

  evaluate:
    matrix: {pair: "${pairs}", recipe: "${recipes}", seed: "${seeds}"}
    cmd: python -m stages.evaluate ${item}
    params: ["pairs.${item.pair}"]
    deps:
      - artifacts/pairs/${item.pair}
      - artifacts/pretrained/${item.pair}/seed-${item.seed}
      - artifacts/models/${item.pair}/${item.recipe}/seed-${item.seed}
    outs:
      - artifacts/evaluations/${item.pair}/${item.recipe}/seed-${item.seed}
      - artifacts/metrics/${item.pair}/${item.recipe}/seed-${item.seed}.json:
          cache: false
    metrics:   # for dvc metrics show
      - artifacts/scores/${item.pair}/${item.recipe}/seed-${item.seed}.json:
          cache: false
    meta: {gpu: 1, memory: 8}

  # DVC cannot look up a continued recipe's `start`, so these two follow the notes of all recipes. They keep their outputs
  # if the model that they read has not changed.
  continue:
    matrix: {pair: "${pairs}", recipe: "${continued}", seed: "${seeds}"}
    cmd: python -m stages.adapt
    params:
      - pairs.${item.pair}
      - networks
      - adaptation
      - continued.${item.recipe}
      - artifacts/versions.json: ["continued.${item.recipe}"]   # the initial weights of a network that it states in place
    deps:
      - artifacts/pairs/${item.pair}
      - artifacts/pretrained/${item.pair}/seed-${item.seed}
      - artifacts/trained/${item.pair}/seed-${item.seed}
    outs:
      - artifacts/models/${item.pair}/${item.recipe}/seed-${item.seed}
    meta: {gpu: 1, max_cpus: 16, memory: 8, resumes: true, pair: "${item.pair}", recipe: "${item.recipe}", seed: "${item.seed}"}

  evaluate_continued:
    matrix: {pair: "${pairs}", recipe: "${continued}", seed: "${seeds}"}
    cmd: python -m stages.evaluate
    params: ["pairs.${item.pair}"]
    deps:
      - artifacts/pairs/${item.pair}
      - artifacts/pretrained/${item.pair}/seed-${item.seed}
      - artifacts/trained/${item.pair}/seed-${item.seed}
      - artifacts/models/${item.pair}/${item.recipe}/seed-${item.seed}
    outs:
      - artifacts/evaluations/${item.pair}/${item.recipe}/seed-${item.seed}
      - artifacts/metrics/${item.pair}/${item.recipe}/seed-${item.seed}.json:
          cache: false
    metrics:   # for dvc metrics show
      - artifacts/scores/${item.pair}/${item.recipe}/seed-${item.seed}.json:
          cache: false
    meta: {gpu: 1, memory: 8, pair: "${item.pair}", recipe: "${item.recipe}", seed: "${item.seed}"}

  compare:
    matrix: {pair: "${pairs}"}
    cmd: python -m stages.compare ${item}
    params: ["pairs.${item.pair}", recipes, continued, seeds]
    deps:
      - artifacts/metrics/${item.pair}
      - artifacts/evaluations/${item.pair}
    outs:
      - artifacts/reports/${item.pair}
    plots:   # for dvc plots show
      - artifacts/plots/${item.pair}.csv:
          cache: false
          template: bar_horizontal
          title: mIoU, or without labels temporal consistency
          x: percent
          y: recipe
    meta: {local: true}   # it reads all metrics on this machine, including those of removed recipes
