# Ten recipes with three seeds each: the params.yaml of docs/thirty-runs.md.
#
# The data are rendered, and every training takes five steps on tiny frames. That is enough to check a cluster, and far
# too little to compare methods: `crossfade use street_field` trains these methods for 300 steps.

seeds: [0, 1, 2]

pairs:
  town: {source: sim, target: camera, label_space: camvid11, size: [96, 128]}

data_sets:
  sim: {kind: street, look: plain, size: [96, 128], seed: 1, splits: {train: {videos: 4, frames: 3}}}
  camera: {kind: street, look: camera, size: [96, 128], seed: 2, splits: {train: {videos: 4, frames: 3}, val: {videos: 2, frames: 3}}}

optical_flow:
  sim: {estimator: exact}
  camera: {estimator: dis}

networks:
  lite0: {start: street-lite0}

pretraining:
  method: {name: supervised, domain: source}
  training: {steps: 5, batch: 2}

adaptation: {steps: 5, batch: 2}

recipes:
  source_only: {network: lite0, method: {name: supervised, domain: source}, training: {steps: 0}}
  adabn: {network: lite0, method: {name: adabn, batch_norm: &quick {batches: 2}}}
  minent: {network: lite0, method: {name: advent, form: entropy, batch_norm: *quick}}
  pixmatch: {network: lite0, method: {name: pixmatch, batch_norm: *quick}}
  self_training: {network: lite0, method: {name: self_training, batch_norm: *quick}}
  mic: {network: lite0, method: {name: mic, batch_norm: *quick}}
  quadmix: {network: lite0, method: {name: quadmix, batch_norm: *quick}}
  tps: {network: lite0, temporal: fusion, method: {name: tps, batch_norm: *quick}}
  stcl: {network: lite0, temporal: fusion, method: {name: stcl, batch_norm: *quick}}
  oracle: {network: lite0, method: {name: supervised, domain: target}}

continued: []
