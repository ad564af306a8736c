"""Dangerous and damaged archives and other files are refused, and nothing is written."""

import io
import os
import stat
import tarfile
import zipfile
from collections import namedtuple

import pytest
from helpers.tiny_archives import below, cityscapes, png, refusal, tarred, zipped

from crossfade.core.errors import UserError
from crossfade.datasets import prepare_data_set
from crossfade.datasets.acquire.archive import open_archive


@pytest.mark.parametrize("name", ["../evil.png", "/evil.png", "a/../../evil.png", "a\\..\\evil.png", "C:/evil.png"])
@pytest.mark.parametrize("pack", [zipped, tarred])
def test_names_outside_the_folder_are_refused(tmp_path, name, pack):
    message = refusal(pack(tmp_path / "evil.archive", {"good.png": png(0), name: b"x"}), tmp_path / "in/side")
    assert "would be written outside its folder" in message
    assert below(tmp_path) == ["evil.archive"]


def test_links_and_devices_are_refused(tmp_path):
    path = tmp_path / "link.zip"
    with zipfile.ZipFile(path, "w") as archive:
        entry = zipfile.ZipInfo("a")
        entry.external_attr = (stat.S_IFLNK | 0o777) << 16
        archive.writestr(entry, "/etc/passwd")
    assert "is a link, a device or a sparse file" in refusal(path, tmp_path / "out")
    for kind in (tarfile.SYMTYPE, tarfile.LNKTYPE, tarfile.CHRTYPE, tarfile.FIFOTYPE):
        path = tmp_path / f"{kind!r}.tar"
        with tarfile.open(path, "w") as tar:
            special = tarfile.TarInfo("a")
            special.type, special.linkname = kind, "/etc/passwd"
            tar.addfile(special)
        assert "is a link, a device or a sparse file" in refusal(path, tmp_path / "out")
    assert not (tmp_path / "out").exists()


def test_harmless_forms_are_read(tmp_path):
    """Backslashes between folders, as some programs on Windows write them, and second names of the same content."""
    path = zipped(tmp_path / "windows.zip", {"a\\": b"", "a\\b\\0.png": png(0)})
    assert [*open_archive(path).members] == ["a/b/0.png"]
    for mode in ("w", "w:gz"):
        path = tmp_path / f"linked.{mode[2:]}tar"
        with tarfile.open(path, mode) as tar:
            for name, kind in (("0.png", tarfile.REGTYPE), ("1.png", tarfile.LNKTYPE)):
                entry = tarfile.TarInfo(name)
                entry.type, entry.linkname, entry.size = kind, "0.png", len(png(0)) if kind == tarfile.REGTYPE else 0
                tar.addfile(entry, io.BytesIO(png(0)))
        for names in (["0.png", "1.png"], ["1.png"]):
            contents = {member.name: b"".join(chunks) for member, chunks in open_archive(path).read(names)}
            assert contents == dict.fromkeys(names, png(0))


def test_many_names_of_one_file_are_a_bomb(tmp_path):
    with tarfile.open(tmp_path / "many.tar", "w") as tar:
        for k in range(500):
            entry = tarfile.TarInfo(str(k))
            entry.type, entry.linkname, entry.size = (tarfile.LNKTYPE, "0", 0) if k else (tarfile.REGTYPE, "", 1 << 20)
            tar.addfile(entry, io.BytesIO(bytes(1 << 20)))
    assert "200-fold" in refusal(tmp_path / "many.tar", tmp_path / "out")


def test_other_forms_are_not_called_damaged(tmp_path):
    path = zipped(tmp_path / "deflate64.zip", {"0.png": png(0)})
    content = bytearray(path.read_bytes())
    for header, method in ((b"PK\x03\x04", 8), (b"PK\x01\x02", 10)):
        content[content.index(header) + method] = 9
    path.write_bytes(content)
    (tmp_path / "a.tar.zst").write_bytes(b"\x28\xb5\x2f\xfd" + bytes(100))
    for archive in (path, tmp_path / "a.tar.zst"):
        message = refusal(archive, tmp_path / "out")
        assert "extract it with another program" in message
        assert "damaged" not in message


def test_bombs_are_refused(tmp_path):
    big = b"\0" * (40 << 20)
    assert "200-fold" in refusal(zipped(tmp_path / "bomb.zip", {"a": big}), tmp_path / "out")
    assert "200-fold" in refusal(tarred(tmp_path / "bomb.tar.gz", {"a": big}, "w:gz"), tmp_path / "out")
    path = zipped(tmp_path / "overlap.zip", {f"{k:03d}": os.urandom(1 << 16) for k in range(2)})
    raw = bytearray(path.read_bytes())
    start = raw.index(b"PK\x01\x02")
    first = raw[start : start + 46 + 3]
    many = b"".join(first[:46] + f"{k:03d}".encode() for k in range(900))  # all with the bytes of the first member
    end = bytearray(raw[raw.index(b"PK\x05\x06") :])
    end[8:12] = (900).to_bytes(2, "little") * 2
    end[12:16] = len(many).to_bytes(4, "little")
    path.write_bytes(bytes(raw[:start]) + many + bytes(end))
    assert "200-fold" in refusal(path, tmp_path / "out")
    assert not (tmp_path / "out").exists()


def test_member_larger_than_declared_is_refused(tmp_path):
    path = zipped(tmp_path / "lie.zip", {"a.png": os.urandom(5000)})
    raw = bytearray(path.read_bytes())
    central = raw.index(b"PK\x01\x02")
    raw[central + 24 : central + 28] = (100).to_bytes(4, "little")
    path.write_bytes(bytes(raw))
    assert "truncated, damaged or encrypted at a.png" in refusal(path, tmp_path / "out")
    assert below(tmp_path) == ["lie.zip"]


def test_damaged_archives_are_refused_and_intact_members_kept(tmp_path):
    whole = zipped(tmp_path / "whole.zip", {f"{k}.png": png(k) for k in range(9)}).read_bytes()
    cut = tmp_path / "cut.zip"
    cut.write_bytes(whole[: len(whole) // 2])
    assert "cut.zip is not a zip or tar file, or it is truncated" in refusal(cut, tmp_path / "out")
    flipped = bytearray(whole)
    flipped[whole.index(b"5.png") + 100] ^= 255
    (tmp_path / "flipped.zip").write_bytes(bytes(flipped))
    message = refusal(tmp_path / "flipped.zip", tmp_path / "out")
    assert "flipped.zip is truncated, damaged or encrypted at 5.png" in message
    assert "5.png" not in below(tmp_path / "out")
    assert "0.png" in below(tmp_path / "out")  # kept for the next time
    tar = tarred(tmp_path / "a.tar.gz", {f"{k}": os.urandom(50_000) for k in range(9)}, "w:gz")
    tar.write_bytes(tar.read_bytes()[:200_000])
    assert "a.tar.gz is not a zip or tar file, or it is truncated" in refusal(tar, tmp_path / "out")
    (tmp_path / "s.rar").write_bytes(b"Rar!\x1a\x07\x01\x00rest")
    assert "s.rar is a rar archive, but only zip and tar files can be read: extract it" in refusal(
        tmp_path / "s.rar", tmp_path
    )
    assert "cannot be read (No such file" in refusal(tmp_path / "nowhere.zip", tmp_path)


def test_free_space_is_checked_before_writing(tmp_path, monkeypatch):
    usage = namedtuple("usage", "total used free")
    monkeypatch.setattr("shutil.disk_usage", lambda _: usage(1, 1, 1000))
    path = zipped(tmp_path / "a.zip", {"a.png": os.urandom(10_000)})
    assert "10.0 KB must be written" in refusal(path, tmp_path / "out")
    assert not (tmp_path / "out").exists()


def test_archives_without_needed_members_are_refused(tmp_path):
    other = zipped(tmp_path / "other.zip", {"leftImg8bit/train/a.png": b"x"})
    with pytest.raises(UserError, match=r"nothing in .*other\.zip is needed .*expected: both leftImg8bit_sequence"):
        prepare_data_set(cityscapes(tmp_path, other), tmp_path / "data/c")
    raw = {"kind": "street", "look": "plain", "splits": {}, "archives": [str(other)]}
    with pytest.raises(ValueError, match="archives\n  Extra inputs are not permitted"):
        prepare_data_set(raw, tmp_path / "data/s")
