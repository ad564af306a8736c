"""A prediction says each thing once."""

import numpy as np
from helpers.quick_adaptation import write_model

from crossfade.cli.main import main
from crossfade.core.files import write_png


def test_photos_of_many_shapes_get_one_note_of_each_kind(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    write_model("model")
    for k, shape in enumerate([(48, 64), (900, 300), (910, 290), (920, 280)]):
        write_png(tmp_path / f"photos/day{k}/a.png", np.zeros((*shape, 3), np.uint8))
    assert main(["predict", "photos", "--model", "model", "--masks", "masks"]) == 0
    said = capsys.readouterr().err
    assert said.count("the model was made for") == said.count("small things may be lost") == 1
    assert said.count("300 by 900") == said.count("likewise 2 more of the inputs") == 2
