"""`crossfade use` copies an experiment to params.yaml, writes paths.yaml, and loses nothing that a user edited."""

import re
import shutil
from pathlib import Path

import pytest
import yaml

from crossfade.cli.main import main
from crossfade.pipeline.config.experiments import experiment_names, experiment_text

ROOT = Path(__file__).resolve().parents[2]


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shutil.copy2(ROOT / "dvc.yaml", tmp_path)
    (tmp_path / "params.yaml").write_text(experiment_text("street"))
    return tmp_path


def paths(project):
    return yaml.safe_load((project / "paths.yaml").read_text())


def test_an_experiment_becomes_the_active_one(project, capsys):
    (project / "viper").mkdir()
    (project / "elsewhere").mkdir()
    assert main(["use", "viper_cityscapes", "viper=viper", f"cityscapes={project.parent}"]) == 0
    assert (project / "params.yaml").read_text() == experiment_text("viper_cityscapes")
    assert paths(project) == {"viper": {"root": "viper"}, "cityscapes": {"root": str(project.parent)}}
    assert "viper: root viper" in capsys.readouterr().out
    assert main(["use", "street"]) == 0
    assert (project / "params.yaml").read_text() == experiment_text("street")
    assert paths(project)["viper"] == {"root": "viper"}  # kept for the next time
    assert paths(project)["street_plain"] == {}


def test_paths_alone_leave_params_yaml_as_it_is(project):
    main(["use", "viper_cityscapes"])
    edited = (project / "params.yaml").read_text().replace("seeds: [0]", "seeds: [0, 1]")
    (project / "params.yaml").write_text(edited)
    assert main(["use", f"viper={project}"]) == 0
    assert (project / "params.yaml").read_text() == edited
    assert paths(project) == {"viper": {"root": "."}, "cityscapes": {}}


def test_the_backup_of_an_edited_file_is_not_replaced_by_an_experiment(project):
    edited = (project / "params.yaml").read_text().replace("seeds: [0]", "seeds: [0, 1]")
    (project / "params.yaml").write_text(edited)
    assert main(["use", "panel", "--force"]) == 0
    assert main(["use", "street"]) == 0
    assert (project / "params.yaml.bak").read_text() == edited


def test_paths_for_a_params_yaml_without_data_sets(project, capsys):
    (project / "params.yaml").write_text("seeds: [0]\n")
    assert main(["use", f"viper={project}"]) == 2
    assert "params.yaml: pairs: Field required" in capsys.readouterr().err


def test_archives_are_given_one_by_one(project):
    for name in ("a.zip", "b.tar"):
        (project / name).write_bytes(b"")
    assert main(["use", "viper_cityscapes", "viper=a.zip", "viper=b.tar"]) == 0
    assert paths(project)["viper"] == {"archives": ["a.zip", "b.tar"]}


def test_the_videos_of_a_data_set_with_a_root_are_not_footage(project):
    (project / "bdd").mkdir()
    assert main(["use", "viper_bdd", "bdd=bdd"]) == 0
    assert paths(project) == {"bdd": {"root": "bdd"}, "viper": {}}


def test_other_keys_of_an_entry_are_kept(project):
    (project / "a.zip").write_bytes(b"")
    main(["use", "viper_cityscapes", "viper=a.zip"])
    (project / "fast").mkdir()
    assert main(["use", "viper=fast"]) == 0
    assert paths(project)["viper"] == {"archives": ["a.zip"], "root": "fast"}


def test_keys_of_the_kind_that_a_data_set_had_before_are_not_kept(project):
    (project / "paths.yaml").write_text("viper: {videos: drive.mp4}\n")
    assert main(["use", "viper_cityscapes", f"viper={project}"]) == 0
    assert paths(project)["viper"] == {"root": "."}


def test_an_edited_file_is_replaced_only_with_force_and_kept(project, capsys):
    edited = (project / "params.yaml").read_text().replace("seeds: [0]", "seeds: [3]")
    (project / "params.yaml").write_text(edited)
    assert main(["use", "street_field"]) == 2
    assert "params.yaml has been edited" in capsys.readouterr().err
    assert (project / "params.yaml").read_text() == edited
    assert not (project / "paths.yaml").exists()
    assert main(["use", "street_field", "--force"]) == 0
    assert (project / "params.yaml").read_text() == experiment_text("street_field")
    assert (project / "params.yaml.bak").read_text() == edited


def test_added_comments_survive_in_the_backup(project):
    commented = "# my notes\n" + (project / "params.yaml").read_text()
    (project / "params.yaml").write_text(commented)
    assert main(["use", "street_field"]) == 0
    assert (project / "params.yaml.bak").read_text() == commented


def test_a_project_without_params_yaml_gets_one(project):
    (project / "params.yaml").unlink()
    assert main(["use", "street"]) == 0
    assert (project / "params.yaml").read_text() == experiment_text("street")


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        (["viper_cityscape"], "unknown experiment 'viper_cityscape'; did you mean 'viper_cityscapes'?"),
        (["street_camvid", "camvid="], "there is no folder or archive '' for data set 'camvid'"),
        (["street_camvid", "camvid=nowhere"], "there is no folder or archive 'nowhere' for data set 'camvid'"),
        (["street_camvid", "camvod=."], "did you mean 'camvid'"),
        (["street_camvid", "street_varied=."], "data set 'street_varied' is rendered and takes no path"),
        (["street_camvid", "camvid=artifacts/x"], "is in artifacts/, where the pipeline deletes and rewrites files"),
        (["street", "footage"], "one experiment at a time"),
        (["footage", "footage=nowhere/*.mp4"], "nowhere/*.mp4"),
    ],
)
def test_a_mistake_is_one_sentence_and_changes_nothing(words, sentence, project, capsys):
    (project / "artifacts/x").mkdir(parents=True)
    before = (project / "params.yaml").read_text()
    assert main(["use", *words]) == 2
    assert sentence in capsys.readouterr().err
    assert (project / "params.yaml").read_text() == before
    assert not (project / "paths.yaml").exists()


def test_outside_a_project_nothing_is_written(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    assert main(["use", "street"]) == 2
    assert "there is no dvc.yaml here" in capsys.readouterr().err
    assert not list(tmp_path.iterdir())


def test_without_arguments_the_experiments_are_listed(project, capsys):
    assert main(["use"]) == 0
    lines = capsys.readouterr().out.splitlines()
    assert [line.split()[0] for line in lines if not line.startswith("*")] == sorted({*experiment_names()} - {"street"})
    assert [line.split()[1] for line in lines if line.startswith("*")] == ["street"]


def test_footage_is_recorded_with_what_was_found(project):
    (project / "drives").mkdir()
    (project / "drives/1.mp4").write_bytes(b"one")
    assert main(["use", "footage", "footage=drives"]) == 0
    first = paths(project)["footage"]
    assert first["videos"] == "drives"
    assert first["found"].startswith("1 videos, ")
    assert main(["use", "footage=drives"]) == 0
    assert paths(project)["footage"] == first  # nothing changed, so that nothing runs again
    (project / "drives/2.mp4").write_bytes(b"two")
    assert main(["use", "footage=drives"]) == 0
    assert paths(project)["footage"]["found"] != first["found"]
    assert main(["use", "footage=drives/1.mp4", f"footage={project}/drives/2*"]) == 0
    assert paths(project)["footage"]["videos"] == ["drives/1.mp4", "drives/2*"]


def test_changed_labels_of_footage_are_noticed(project):
    labels = "{kind: footage, labels: {folder: labels, table: table.json}}"
    text = experiment_text("footage")
    text = re.sub(r"footage: \{kind: footage.*", f"footage: {labels}", text)
    (project / "params.yaml").write_text(text)
    (project / "1.mp4").write_bytes(b"one")
    (project / "labels").mkdir()
    (project / "labels/1_0.png").write_bytes(b"png")
    (project / "table.json").write_text('{"0": "road"}')
    found = set()
    for file, content in (("labels/1_0.png", "changed"), ("labels/1_1.png", "new"), ("table.json", '{"0": "sky"}')):
        (project / file).write_text(content)
        assert main(["use", "footage=1.mp4"]) == 0
        found.add(paths(project)["footage"]["found"])
    assert len(found) == 3
