"""Labels in NumPy's files, OpenEXR and HDF5 are read like label images."""

import sys
from pathlib import Path

import h5py
import numpy as np
import OpenEXR
import pytest
from datasets.test_footage import drive
from labels import test_reader
from labels.test_reader import CLASSES, COLORS, LABEL, PHOTO, folder, read, save

from crossfade.core.errors import UserError
from crossfade.media.images import read_image, read_original

space = test_reader.space
IDS, DEPTH = LABEL.astype(np.float32), np.linspace(1, 9, LABEL.size, dtype=np.float32).reshape(LABEL.shape)


def write(name, content):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    if name.endswith(".npy"):
        np.save(name, content)
    elif name.endswith(".npz"):
        np.savez(name, **content)
    elif name.endswith(".exr"):
        OpenEXR.File({}, {key: np.ascontiguousarray(value) for key, value in content.items()}).write(name)
    else:
        with h5py.File(name, "w") as file:
            file.update(content)


FORMS = {
    "integers": ("labels/#.npy", LABEL.astype(np.int64)),
    "floats with a channel": ("#_mask.npy", IDS[..., None]),
    "colors": ("labels/#.npy", COLORS[CLASSES].astype(np.int32)),
    "archive": ("#.npz", {"depth": DEPTH, "segmentation": LABEL}),
    "gray EXR": ("labels/#.exr", {"Y": IDS}),
    "ids in three channels": ("IndexOB#.exr", dict.fromkeys("RGB", IDS) | {"A": 0 * IDS + 1}),
    "colors of half floats": ("labels/#.exr", {"RGB": (COLORS[CLASSES] / 255).astype(np.float16)}),
    "Blender 5": ("#.exr", {"View.Depth.Z": DEPTH, "View.Object Index.X": IDS}),
    "its files": ("Material Index#.exr", dict.fromkeys("RGB", IDS)),
    "passes": ("#.exr", {"View.Depth.Z": DEPTH, "View.IndexOB.X": IDS} | {f"View.Combined.{c}": DEPTH for c in "RGB"}),
    "HDF5": ("labels/#.h5", {"scene/data": LABEL}),
}


@pytest.mark.parametrize("form", FORMS)
def test_arrays_are_labels_for_all(space, form):
    name, content = FORMS[form]
    for k in "58":
        save(f"d/{k}.jpg", PHOTO)
        write(f"d/{name.replace('#', k)}", content)
    for labels in (folder(space), read(space)[0], read(space, "d", "d")[0]):
        assert np.array_equal(labels, [CLASSES] * 2)


def test_arrays_label_a_video_and_minus_one_is_ignored(space):
    drive(Path("a.mp4"), [(12, 2)])
    write("truth/a_5.npy", np.where(CLASSES == 2, -1, LABEL.astype(int)))
    assert np.array_equal(read(space, "a.mp4", "truth")[0], [np.where(CLASSES == 2, 255, CLASSES)])


def blenderproc():
    for k in range(2):
        layers = {"colors": PHOTO, "category_id_segmaps": LABEL, "instance_segmaps": CLASSES, "depth": DEPTH}
        write(f"d/{k}.hdf5", layers | {"blender_proc_version": np.bytes_("2.8")})


def test_one_file_may_hold_a_frame_and_its_label(space):
    blenderproc()
    assert np.array_equal([*folder(space), *read(space)[0]], [CLASSES] * 4)
    Path("copy").write_bytes(read_original(Path("d"), "0.hdf5", is_label=False))
    assert np.array_equal([read_image(Path(), name) for name in ("d/0.hdf5", "copy")], [PHOTO] * 2)


def test_a_missing_package_is_named(space, monkeypatch):
    blenderproc()
    monkeypatch.setitem(sys.modules, "h5py", None)
    with pytest.raises(UserError, match=r"0\.hdf5 needs the package h5py: pip install 'crossfade\[renders\]'"):
        read(space)


@pytest.mark.parametrize(
    "name, content, message",
    [
        ("labels/0.npy", np.eye(12)[LABEL], r"shape \(72, 96, 12\)"),
        ("labels/0.npy", np.array([{}]), "cannot be read as an array"),
        ("labels/0.exr", {"Y": IDS / 2}, "without anti-aliasing"),
        ("labels/0.exr", {"V.IndexOB.X": IDS, "V.IndexMA.X": IDS}, "not clear which holds the classes"),
        ("0.npy", DEPTH, r"no labels .*left out 1 file, first d/0\.npy"),
    ],
)
def test_other_arrays_are_named(space, name, content, message):
    save("d/0.jpg", PHOTO)
    write(f"d/{name}", content)
    with pytest.raises(UserError, match=message):
        read(space)


@pytest.mark.parametrize("name", ["0.npy", "0.npz", "0.exr", "0.h5"])
def test_a_truncated_array_is_named(space, name):
    save("d/0.jpg", PHOTO)
    write(f"d/labels/{name}", IDS if name.endswith("npy") else {"Y": IDS})
    content = Path("d/labels", name).read_bytes()
    Path("d/labels", name).write_bytes(content[:-40])
    with pytest.raises(UserError, match=f"{name} cannot be read as an array"):
        read(space)


def test_frames_in_exr_are_refused_with_a_way_out(space):
    write("d/0.exr", dict.fromkeys("RGB", DEPTH))
    with pytest.raises(UserError, match=r"1 file such as 0\.exr: save the frames as PNG"):
        read(space)
