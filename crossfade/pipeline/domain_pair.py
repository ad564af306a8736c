"""Open an indexed domain pair: its source and target domains, their splits, hashes and class counts."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any, final

from crossfade.core.errors import UserError, unknown_name
from crossfade.core.files import read_json
from crossfade.core.spacing import evenly_spaced
from crossfade.data.dataset import Domain
from crossfade.data.label_space import LabelSpace
from crossfade.data.labels_apart import APART
from crossfade.data.leaks import LEAKS, LEAKS_APART
from crossfade.data.manifest import Manifest
from crossfade.data.shards import shards_folder
from crossfade.datasets import DATASETS
from crossfade.datasets.frames_with_labels import SPLIT
from crossfade.datasets.test_set import OPTICAL_FLOW, TEST
from crossfade.evaluation.config import EvaluationDomain
from crossfade.pipeline.config.experiments import DEFAULT, experiment_text
from crossfade.pipeline.config.schema import FILE, Pair, Params, check_params, read_params
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.workspace import SOURCE, TARGET, Workspace


@final
@dataclass(frozen=True)
class DomainPair:
    """A labeled source, if there is one, and an unlabeled target in one label space. Use `open` to obtain one.

    Attributes:
        name: the pair's key in params.yaml.
        config: its section there.
    """

    workspace: Workspace
    name: str
    config: Pair

    @staticmethod
    def open(workspace: Workspace, name: str, params: Params | None = None, workers: int = 1) -> "DomainPair":
        """Open a domain pair that has been checked and indexed.

        Without `params`, outdated data of the pair are rebuilt first, and a pair of rendered data sets, such as the
        built-in pair "street", is rendered if it is missing. A folder without params.yaml uses the default experiment.

        Args:
            name: a key of `pairs` in params.yaml.
            params: the project's params.yaml. Stages pass it, because DVC builds their inputs.
            workers: the number of rendering processes. With more than one, the calling script needs an `if __name__ ==
                "__main__"` guard.

        Raises:
            UserError: params.yaml has no such pair, or the pair has not been indexed and its data cannot be rendered.

        Examples:
            >>> pair = DomainPair.open(Workspace("."), "street")
            >>> pair.classes[:3], len(pair.evaluation.videos) > 0
            (('sky', 'building', 'pole'), True)
        """
        if params is None:
            params = _read_params(workspace, name)
            if name in params.pairs and (workspace.side(name, SOURCE).is_file() or _is_rendered(params, name)):
                prepare_pair(workspace, params, name, workers)
        return indexed_pair(workspace, params, name)

    @cached_property
    def label_space(self) -> LabelSpace:
        """Return the label space that the source and the target share."""
        return self.config.space

    @property
    def classes(self) -> tuple[str, ...]:
        """Return the class names in the order of their ids."""
        return self.label_space.classes

    @property
    def sides(self) -> tuple[str, ...]:
        """Return the domains that exist: ("source", "target"), or ("target",) in source-free adaptation."""
        return (SOURCE, TARGET)[-len(self.config.data_sets) :]

    @cached_property
    def source(self) -> Domain | None:
        """Return the labeled source split for training, or None if there is no source data."""
        return self._domain(SOURCE, (self.config.source_split,)) if SOURCE in self.sides else None

    @cached_property
    def target(self) -> Domain:
        """Return the target splits that methods adapt to, with all labels removed."""
        domain = self._domain(TARGET, self.config.adapt_on)
        return replace(domain, manifest=domain.manifest.with_labels_of(()))

    @cached_property
    def target_with_labels(self) -> Domain:
        """Return the target's adaptation splits with their labels, except for the evaluation split.

        They are used to train the supervised upper bound (the oracle) and to diagnose pseudo-labels.
        """
        splits = tuple(split for split in self.config.adapt_on if split != self.config.evaluate_on)
        return self._domain(TARGET, splits)

    @property
    def labels_apart(self) -> str | None:
        """Return the hash of the labeled frames that the target stores apart, or None if it has none."""
        known: str | None = self._index(TARGET).get(APART)
        return known

    @cached_property
    def labeled_target(self) -> Domain:
        """Return the labels that a training may read: those that are stored apart, or else `target_with_labels`.

        They serve for fine-tuning and for `train_labels`.
        """
        if self.labels_apart is None:
            return self.target_with_labels
        manifest = Manifest.load(self.workspace.root / self._index(TARGET)["data"] / APART)
        manifest = manifest.without(self._index(TARGET).get(LEAKS_APART, {}))
        return replace(self.target, manifest=manifest, optical_flow=None, splits=("train",), shards=None)

    def few_labels(self, count: int) -> Domain:
        """Return the target's adaptation splits, keeping the labels of only `count` evenly spaced labeled frames.

        Raises:
            UserError: fewer frames have labels.
        """
        domain, target = self.labeled_target, self.config.target
        labeled = domain.labeled_frames
        if len(labeled) < count:
            splits = " and ".join(domain.splits) or f"a split other than '{self.config.evaluate_on}', which is scored"
            raise UserError(
                f"train_labels asks for {count} labeled frames, and {target} has {len(labeled)} in {splits}: label "
                "more frames there, or ask for fewer"
            )
        chosen = {labeled[k].label for k in evenly_spaced(len(labeled), count)}
        return replace(domain, manifest=domain.manifest.with_labels_of(chosen))

    @cached_property
    def held_out(self) -> Domain:
        """Return the target's evaluation split."""
        return self._domain(TARGET, (self.config.evaluate_on,))

    @cached_property
    def test(self) -> Domain | None:
        """Return the target's test set, or None if it has none."""
        if TEST not in self._index(TARGET):
            return None
        folder = self.workspace.root / self._index(TARGET)["data"] / TEST
        return Domain(Manifest.load(folder), folder / OPTICAL_FLOW, self.label_space, self.config.size, (SPLIT,))

    @cached_property
    def evaluation(self) -> EvaluationDomain:
        """Return what is scored, with the pair's evaluation protocol: the test set, or else the evaluation split."""
        return EvaluationDomain(**vars(self.test or self.held_out), scoring=self.config.evaluation)

    @property
    def class_pixels(self) -> tuple[int, ...]:
        """Return the pixel count of each class in the source labels; the result is empty without source data."""
        counts: Mapping[str, int] = self._index(SOURCE)["class_pixels"]
        if SOURCE in self.sides and tuple(counts) != self.classes:
            raise UserError(
                f"{self.workspace.side(self.name, SOURCE)} counts the classes of another label space than "
                f"'{self.config.label_space}': run dvc repro index@{self.name} again"
            )
        return tuple(counts.values())

    def facts(self, *sides: str, reads_labels: bool = False) -> dict[str, dict[str, Any]]:
        """Return the data set name and the hashes of data and optical flow of each given domain, for provenance.

        The hash of `labels_apart` is among them only for a run that `reads_labels`.
        """
        keys = ("data_set", "data_hash", "optical_flow_hash", "estimator", LEAKS, *[APART, LEAKS_APART] * reads_labels)
        return {side: {key: self._index(side)[key] for key in keys if key in self._index(side)} for side in sides}

    def indexed(self, side: str) -> Domain:
        """Return all indexed splits of the domain "source" or "target", read from the data set, not resized copies."""
        return self._unsharded(side, tuple(self._index(side)["splits"]))

    def _domain(self, side: str, splits: tuple[str, ...]) -> Domain:
        return replace(self._unsharded(side, splits), shards=self._shards(side), allows_flips=self.config.allows_flips)

    def _unsharded(self, side: str, splits: tuple[str, ...]) -> Domain:
        folder = self._index(side)["optical_flow"]
        optical_flow = None if folder is None else self.workspace.root / folder
        scans = self.workspace.predictions / "scans"
        return Domain(self._manifest(side), optical_flow, self.label_space, self.config.size, splits, scans=scans)

    def _shards(self, side: str) -> Path | None:
        """Return the folder of a domain's resized frame copies (shards), or None if CROSSFADE_SHARDS is unset."""
        root = self.workspace.shards
        if root is None:
            return None
        index, (height, width) = self._index(side), self.config.size
        folder = shards_folder(root, index["data_hash"], self.config.size)
        if not folder.is_dir():
            raise UserError(
                f"the environment variable CROSSFADE_SHARDS names {root}, which has no shards of the current files of "
                f"'{index['data_set']}' at {height}x{width}: write them with crossfade shards {self.name} {root}, or "
                "unset the variable"
            )
        return folder

    @cached_property
    def _indices(self) -> dict[str, dict[str, Any]]:
        return {}

    def _index(self, side: str) -> dict[str, Any]:
        """Return a domain's index file, which is read on first use."""
        if side not in self._indices:
            self._indices[side] = read_json(self.workspace.side(self.name, side))
        return self._indices[side]

    @cached_property
    def _manifests(self) -> dict[str, Manifest]:
        return {}

    def _manifest(self, side: str) -> Manifest:
        """Return the manifest of a domain without the frames that would leak, which is read on first use."""
        if side not in self._manifests:
            whole = Manifest.load(self.workspace.root / self._index(side)["data"])
            self._manifests[side] = whole.without(self._index(side).get(LEAKS, {}))
        return self._manifests[side]


def indexed_pair(workspace: Workspace, params: Params, name: str) -> DomainPair:
    """Open a pair without rebuilding anything; raises UserError if it is unknown or has not been indexed."""
    if name not in params.pairs:
        raise unknown_name("pair (of those that are active in params.yaml)", name, params.pairs)
    index = workspace.side(name, SOURCE)
    if not index.is_file():
        raise UserError(f"{index} is missing: run dvc repro index@{name} first")
    return DomainPair(workspace, name, params.pairs[name])


def _is_rendered(params: Params, name: str) -> bool:
    """Return whether all data sets of a pair are generated from their parameters, without any user file."""
    configs = [params.data_sets[data_set] for data_set in params.pairs[name].data_sets]
    return not any([*DATASETS[vars(config)["kind"]].inputs(config)] for config in configs)


def _read_params(workspace: Workspace, name: str) -> Params:
    """Read the project's params.yaml; without that file, use the default experiment if it has the pair."""
    path = workspace.root / FILE
    if not path.is_file() and name in (default := check_params(experiment_text(DEFAULT))).pairs:
        return default
    return read_params(path)
