"""The command line as a whole: help, typing errors, renamed options, start-up time."""

import subprocess
import sys

import pytest

from crossfade.cli import labels as labels_verb
from crossfade.cli import use as use_verb
from crossfade.cli.main import VERBS, main


def error(capsys, *words):
    """The message of a command that ends with status 2."""
    assert main([*map(str, words)]) == 2
    message = capsys.readouterr().err.strip()
    assert message.startswith("crossfade: ")
    assert "\n" not in message
    return message


def test_overview_lists_every_verb(capsys):
    for words in ([], ["--help"], ["-h"]):
        assert main(words) == 0
        text = capsys.readouterr().out
        assert all(f"  {name} " in text and verb.summary in text for name, verb in VERBS.items())
        assert f"crossfade {VERBS['adapt'].example}" in text


@pytest.mark.parametrize("verb", VERBS)
def test_help_of_a_verb_shows_an_example(verb, capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    with pytest.raises(SystemExit) as end:
        main([verb, "--help"])
    assert end.value.code == 0
    text = capsys.readouterr().out
    assert f"example: crossfade {VERBS[verb].example}" in " ".join(text.split())


def test_help_of_predict_is_short_and_gives_options_their_own_lines(capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    with pytest.raises(SystemExit):
        main(["predict", "--help"])
    text = capsys.readouterr().out
    assert len(text.splitlines()) <= 50
    for option in ("browser", "labels", "min-area", "end", "scales", "drop-frames"):
        assert f"\n  --{option} " in text


def test_help_of_import_weights_names_every_system(capsys):
    from crossfade.models.pretrained import IMPORTERS

    with pytest.raises(SystemExit):
        main(["import-weights", "--help"])
    text = capsys.readouterr().out
    assert all(name in text for name in IMPORTERS)


@pytest.mark.parametrize(
    "words", [["--help"], ["modles"], ["import-weights", "--help"], ["predict", "--help"], ["use"]]
)
def test_help_and_typing_errors_do_not_load_torch(words):
    program = (
        "import sys\nfrom crossfade.cli.main import main\n"
        f"try:\n    main({words})\nexcept SystemExit:\n    pass\n"
        "heavy = {'torch', 'cv2', 'pandas', 'pydantic', 'timm'} & set(sys.modules)\n"
        "assert not heavy, heavy\n"
    )
    subprocess.run([sys.executable, "-c", program], check=True, capture_output=True)


def test_typing_errors_name_the_nearest_valid_word(capsys):
    assert "unknown verb 'predcit'; did you mean 'predict'?" in error(capsys, "predcit")
    arguments = ("predict", "a.mp4", "--model", "m", "--out", "o.mp4")
    assert "'--modle'; did you mean '--model'?" in error(capsys, "predict", "a.mp4", "--modle", "m", "--out", "o.mp4")
    assert "did you mean 'dis'?" in error(capsys, *arguments, "--optical-flow", "diss")
    seed = error(capsys, "train", "--pair", "street", "--recipe", "stcl", "--seed=-1")
    assert "--seed: '-1' is not a whole number" in seed
    assert "did you mean 'onnx'?" in error(capsys, "export", "m", "--out", "o", "--format", "onx")
    assert "required: --out" in error(capsys, "export", "tiny-random")


def test_options_may_stand_between_arguments(monkeypatch):
    given = []
    monkeypatch.setattr(use_verb, "main", lambda options: given.append(options) or 0)
    assert main(["use", "street_camvid", "--force", "camvid=PATH"]) == 0
    assert (given[0].name, given[0].paths, given[0].force) == ("street_camvid", ["camvid=PATH"], True)


def test_ctrl_c_ends_with_130(monkeypatch, capsys):
    def interrupt(options):
        raise KeyboardInterrupt

    monkeypatch.setattr(labels_verb, "main", interrupt)
    assert main(["labels"]) == 130
    assert "interrupted" in capsys.readouterr().err


def test_version(capsys):
    from crossfade import __version__

    assert main(["--version"]) == 0
    assert capsys.readouterr().out == f"crossfade {__version__}\n"


def test_models_lists_names_and_components(capsys, tmp_path, monkeypatch):
    from crossfade.models.frame import FRAME_MODELS
    from crossfade.models.temporal import TEMPORAL_MODULES

    monkeypatch.chdir(tmp_path)
    assert main(["models"]) == 0
    text = capsys.readouterr().out
    assert all(f"  {name} " in text for name in ("tiny-random", *FRAME_MODELS, *TEMPORAL_MODULES))
