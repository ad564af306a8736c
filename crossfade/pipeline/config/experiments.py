"""The built-in experiments, each of which is a complete params.yaml."""

import hashlib
import json
from pathlib import Path

from crossfade.core.errors import UserError, unknown_name
from crossfade.core.yaml_files import parse

FOLDER = Path(__file__).parent / "experiments"
DEFAULT = "street"
"""The experiment of a new project: it needs no data."""
EARLIER_HASHES = frozenset(
    {
        "9cfdfa92dcbc289b5efc73d94ff35cdb6c8355cbbc40c3f6981cb9bb6bd01d28",  # footage, 0.1.0
        "c13a30e056111853540126506fab5325b3d9e7125686a1b230385d8d20885be0",  # footage_source_free, 0.1.0
        "64c3848ef9eedb0989d302f24cf56c8eb431427dc324d64292fff49e4ce8aced",  # panel, 0.1.0
        "59a7943ce71b560ec515e2adf98827ff68e08a76ec7905b297ad75c5250a8b44",  # street, 0.1.0
        "1b52a9351de2d032c536c1e9db4148f3467a7f5ff35ba57b445ab1a54f35a7d7",  # street, without clips_every
        "6b98fe6ad7e987a9c7a439f648a0f4361b3cfdbb1d6455e2a8a3514535cfd2dc",  # street_camvid, 0.1.0
        "74c1c0d71df61fe861c414e9d6efb624aed10b6c2cfbcf8b8e5879d26f406044",  # street_model, 0.1.0
        "dd4ba774e8efaa027fd4669aa22ce6b8fb7ee0d0e30d9d9c3c79a200291efae7",  # street_model_dinov2, 0.1.0
        "b572e85abef295e55b9b127f8632056d6d96c53160ac62f54120c9bf396f8e22",  # street_model_large, 0.1.0
        "a2bccce0ed8cad595fbd41891b4c498ea459118517d3a67520d9f00686c20f26",  # footage, without teachers
        "14f685fb657ebe37651f7ba15c7337501c7d06fd356d6fa3315acef4d2674793",  # street_camvid, without teachers
        "785cda77b64b818d0610dffd217ad99609110df6b1df28e8fc78a415d3cced59",  # footage, without presets
        "fd62b5c4229e8c70ee7677685d48df2130f654d3ef7a9b6b1c7efd9fa9f28267",  # street_camvid, without presets
        "a14bd227a2bf4e0273a128a52a05b6a227bd716c42beab251e636af183246da0",  # synthia_cityscapes_dinov2, likewise
        "8256ea8cff6f6955b85b186123204a0dab9074c26af548f0d98605708a2a66d2",  # viper_cityscapes_dinov2, likewise
        "bceedfa99d8813abc730d059d35a67d5860d04691899b6b4529503f1b6f362d0",  # footage_source_free, without teachers
        "9ca0aeee75dbf1403ec67863da27fc63203387d853a98ba1698bf11fdea97750",  # panel, without teachers
        "ecf35a38e9bae72d5e14028d0b9c23fe327be7e819ccd9bc4de90444ab252a76",  # viper_cityscapes_dinov2, 0.5.0
        "c89d7c08fa6eb69a0c34b8933d90e7c096d8fa15d199102a801337fd407986f4",  # synthia_cityscapes_dinov2, 0.5.0
        "7212b496399505b0939f468a894d303034e2dfe1a627d870b650af2ae4ee7f8f",  # viper_cityscapes_dinov2, 0.6.0
        "11b36d6c5864b05d800d2265ae86056af982e5c8d8beb9e95809726c65a7dccb",  # synthia_cityscapes_dinov2, 0.6.0
    }
)
"""Hashes of earlier versions of the experiments; a params.yaml that matches one has not been edited by the user."""


def experiment_names() -> list[str]:
    """Return the sorted names of all built-in experiments."""
    return sorted(path.stem for path in FOLDER.glob("*.yaml"))


def experiment_text(name: str) -> str:
    """Return the text of an experiment's file; raises UserError for an unknown name."""
    if name not in experiment_names():
        raise unknown_name("experiment", name, experiment_names())
    return (FOLDER / f"{name}.yaml").read_text(encoding="utf-8")


def experiment_title(name: str) -> str:
    """Return an experiment's title, which is the first line of its file."""
    return experiment_text(name).splitlines()[0].removeprefix("# ")


def active_experiment(text: str) -> str | None:
    """Return the experiment whose values equal those of this params.yaml text (ignoring comments), or None."""
    values = parse(text)
    return next((name for name in experiment_names() if parse(experiment_text(name)) == values), None)


def check_replaceable(text: str, name: str) -> None:
    """Raise a UserError if replacing this params.yaml text by the experiment `name` would discard the user's edits.

    The text counts as edited unless its values equal those of a current or earlier built-in experiment.
    """
    try:
        values = json.dumps(parse(text), sort_keys=True).encode()
        edited = active_experiment(text) is None and hashlib.sha256(values).hexdigest() not in EARLIER_HASHES
    except UserError:  # what cannot be parsed was edited, too
        edited = True
    if edited:
        raise UserError(
            f"params.yaml has been edited and would be replaced by the experiment '{name}': keep a copy under another "
            "name, or add --force (the old file is kept as params.yaml.bak)"
        )
