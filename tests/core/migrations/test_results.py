"""The parts of a result of 0.8.0 move to their places in a project."""

from crossfade.core.files import write_json
from crossfade.core.migrations.results import remove_replaced, upgrade_result
from crossfade.pipeline.adaptation.arguments import recorded_arguments
from crossfade.pipeline.adaptation.layout import Parts


def test_what_lessons_read_is_moved_and_the_rest_stays_until_it_is_replaced(tmp_path):
    work = tmp_path / ".work"
    for name in ("teacher", "labels", "cache", "student", "converted"):
        (work / name).mkdir(parents=True)
        (work / name / "content").write_text(name)
    write_json(work / "arguments.json", {"values": {"student": "dinov2-detail"}, "directories": []}, checked=True)
    assert recorded_arguments(tmp_path).values == {"student": None}

    upgrade_result(tmp_path)
    upgrade_result(tmp_path)
    parts = Parts.of(tmp_path)
    found = [
        (folder / "content").read_text() for folder in (parts.teacher, parts.labels, parts.cache, work / "student")
    ]
    assert found == ["teacher", "labels", "cache", "student"]

    remove_replaced(tmp_path)
    assert sorted(path.name for path in work.iterdir()) == ["arguments.json", "converted"]
