"""params.yaml: every mistake is one sentence with the nearest valid name."""

from pathlib import Path

import pytest
import yaml

from crossfade.core.errors import UserError
from crossfade.core.yaml_files import parse
from crossfade.pipeline.config.schema import check_params, read_params

SHIPPED = Path(__file__).resolve().parents[3] / "crossfade/pipeline/config/experiments/street.yaml"


def edited(tmp_path, change):
    raw = parse(SHIPPED.read_text())
    change(raw)
    path = tmp_path / "params.yaml"
    path.write_text(yaml.safe_dump(raw))
    return path


def test_the_default_experiment_is_valid():
    params = read_params(SHIPPED)
    assert {"source_only", "self_training", "stcl", "oracle"} <= set(params.recipes)
    assert params.training_of("source_only").steps == 0
    assert params.training_of("stcl").steps == params.adaptation.steps


MISTAKES = {
    "top": (lambda p: p.update(sedes=[1]), "unknown key 'sedes'; did you mean 'seeds'"),
    "both_names": (
        lambda p: p.update(motion={}),
        "has keys of an earlier release: run `crossfade update`",
    ),
    "pair": (lambda p: p["pairs"]["street"].update(targte="x"), "did you mean 'target'"),
    "pair_source": (lambda p: p["pairs"]["street"].update(source="street_plane"), "did you mean 'street_plain'"),
    "label_space": (lambda p: p["pairs"]["street"].update(label_space="camvid-11"), "did you mean 'camvid11'"),
    "method": (lambda p: p["recipes"]["stcl"]["method"].update(name="stlc"), "did you mean 'stcl'"),
    "method_key": (lambda p: p["recipes"]["stcl"]["method"].update(self_trainig=1), "did you mean 'self_training'"),
    "nested_key": (lambda p: p["recipes"]["stcl"]["method"].update(teacher={"deacy": 1}), "did you mean 'decay'"),
    "network": (lambda p: p["recipes"]["stcl"].update(network="lite1"), "did you mean 'lite0'"),
    "kind": (lambda p: p["networks"]["lite0"].update(kind="deplab"), "did you mean 'deeplab'"),
    "network_key": (
        lambda p: p["networks"]["lite0"].update(chanels=9),
        "lite0.chanels'; did you mean 'channels'",
    ),
    "temporal": (lambda p: p["recipes"]["stcl"].update(temporal="fuson"), "did you mean 'fusion'"),
    "frames": (
        lambda p: p["recipes"]["stcl"].update(method={"name": "quadmix"}),
        "recipes.stcl.temporal: method 'quadmix' trains on single frames",
    ),
    "accelerator": (lambda p: p["recipes"]["stcl"].update(temporal="davss"), "recipes.stcl.method to it"),
    "pretrained_accelerator": (
        lambda p: p["networks"]["lite0"].update(temporal="davss"),
        "lite0.temporal: 'davss' can only be added after pretraining",
    ),
    "temporal_key": (
        lambda p: p["recipes"]["stcl"].update(temporal={"kind": "davss", "intervall": 2}),
        "temporal.intervall'; did you mean 'interval'",
    ),
    "estimator": (
        lambda p: p["optical_flow"]["street_camera"].update(estimator="diss", preset=None),
        "did you mean 'dis'",
    ),
    "data_set": (lambda p: p["data_sets"]["street_plain"].update(kind="stret"), "did you mean 'street'"),
    "data_set_key": (
        lambda p: p["data_sets"].update(mine={"kind": "camvid", "layouts": "full"}),
        "did you mean 'layout'",
    ),
    "rendered_has_no_archives": (
        lambda p: p["data_sets"]["street_plain"].update(archives=["a.zip"]),
        "unknown key 'data_sets.street_plain.archives'",
    ),
    "footage_has_no_archives": (
        lambda p: p["data_sets"].update(mine={"kind": "footage", "archives": ["a.zip"]}),
        "unknown key 'data_sets.mine.archives'",
    ),
    "training": (lambda p: p["recipes"]["stcl"].update(training={"step": 3}), "did you mean 'steps'"),
    "range": (lambda p: p["adaptation"].update(batch=0), "adaptation.batch"),
    "size": (lambda p: p["pairs"]["street"].update(size=[0, -3]), "pairs.street.size.0"),
    "pretraining": (
        lambda p: p["pretraining"]["method"].update(domain="target"),
        "pretraining.method must be {name",
    ),
    "no_seed": (lambda p: p.update(seeds=[]), "seeds"),
    "gaps": (
        lambda p: p["pairs"]["street"].update(evaluation={"window": [16, 16], "stride": [8, 30]}),
        "stride is larger than window",
    ),
    "no_window": (lambda p: p["pairs"]["street"].update(evaluation={"stride": [8, 8]}), "set window, too"),
    "twice": (lambda p: p.update(seeds=[1, 1]), "a seed occurs twice"),
    "negative": (lambda p: p.update(seeds=[-1]), "seeds.0"),
    "no_number": (lambda p: p.update(seeds=[True]), "seeds.0"),
    "no_split": (lambda p: p["pairs"]["street"].update(adapt_on=[]), "pairs.street.adapt_on: "),
    "split_twice": (lambda p: p["pairs"]["street"].update(adapt_on=["train", "train"]), "none twice"),
    "leak": (
        lambda p: p["pairs"]["street"].update(source="street_camera", source_split="val"),
        "pairs.street: the labels of street_camera's split 'val' would be trained on and scored",
    ),
    "no_optical_flow": (
        lambda p: p["data_sets"].update(other=dict(p["data_sets"]["street_plain"])),
        "optical_flow has no entry for the data set 'other': add",
    ),
    "no_word": (lambda p: p["recipes"].update({"my recipe": p["recipes"]["oracle"]}), "recipes: 'my recipe' cannot be"),
    "a_command": (lambda p: p["recipes"].update({"a;ls": p["recipes"]["oracle"]}), "recipes: 'a;ls' cannot be"),
    "a_caption": (lambda p: p["recipes"].update(truth=p["recipes"]["oracle"]), "'truth' is the name of another column"),
    "ambiguous": (
        lambda p: p.update(
            pairs={"a": p["pairs"]["street"], "a-b": p["pairs"]["street"]},
            recipes={"b-c": p["recipes"]["oracle"], "c": p["recipes"]["oracle"]},
        ),
        "pairs and recipes: two combinations are called 'a-b-c'",
    ),
    "ambiguous_networks": (
        lambda p: p.update(
            pairs={"a": p["pairs"]["street"], "a-b": p["pairs"]["street"]},
            networks=p["networks"] | {"b-c": p["networks"]["lite0"], "c": p["networks"]["lite0"]},
        ),
        "pairs and networks: two combinations are called 'a-b-c'",
    ),
    "no_data_set": (
        lambda p: p["data_sets"].update(none=dict(p["data_sets"]["street_plain"])),
        "data_sets: 'none' stands for a missing source",
    ),
    "infinite_text": (lambda p: p["adaptation"]["optimizer"].update(lr="inf"), "lr: a number from"),
    "large_seed": (lambda p: p.update(seeds=[2**63]), "seeds.0: a number from -9223372036854775807"),
    "a_path": (lambda p: p["recipes"].update({"../oracle": p["recipes"]["oracle"]}), "recipes: '../oracle' cannot be"),
}


@pytest.mark.parametrize("name", MISTAKES)
def test_a_mistake_is_one_sentence(name, tmp_path):
    change, expected = MISTAKES[name]
    with pytest.raises(UserError) as error:
        read_params(edited(tmp_path, change))
    message = str(error.value)
    assert expected in message
    assert "params.yaml" in message
    assert "\n" not in message


def test_missing_and_broken_files(tmp_path):
    with pytest.raises(UserError, match="is missing"):
        read_params(tmp_path / "params.yaml")
    (tmp_path / "params.yaml").write_text("seeds: [0\n")
    with pytest.raises(UserError, match="not valid YAML"):
        read_params(tmp_path / "params.yaml")


def test_only_declared_sections_can_be_read():
    params = read_params(SHIPPED, only=["recipes.stcl", "networks", "adaptation"])
    assert set(params.recipes) == {"stcl"}
    assert params.training_of("stcl") == read_params(SHIPPED).training_of("stcl")
    with pytest.raises(AttributeError):
        _ = params.pairs


def test_values_that_dvc_rewrites_are_read_as_before(tmp_path):
    """`dvc exp run -S` rewrites the file as YAML 1.2: quotes that it does not need are gone."""
    from dvc.utils.hydra import apply_overrides

    path = tmp_path / "params.yaml"
    path.write_text(SHIPPED.read_text())
    apply_overrides(path, ["adaptation.steps=7"])
    params = read_params(path)
    assert params.adaptation.steps == 7
    assert params.recipes["stcl"].method.feature_blend.level == "off"


INSIDE = {
    "root": ({"kind": "camvid"}, {"root": "artifacts/data/mine"}),
    "below": ({"kind": "camvid"}, {"root": "data/../artifacts/CamVid/"}),
    "archives": ({"kind": "camvid"}, {"archives": ["a.zip", "artifacts/b.zip"]}),
    "fetch": (
        {"kind": "camvid"},
        {"root": "artifacts", "fetch": [{"url": "http://a/b", "sha256": "0" * 64, "to": "c"}]},
    ),
    "sequences": ({"kind": "camvid", "sequences": "../../artifacts/videos"}, {"root": "data/x"}),
    "videos": ({"kind": "footage"}, {"videos": ["drives/*.mp4", "artifacts/mine/*.mp4"]}),
    "labels": ({"kind": "footage", "labels": {"folder": "artifacts/labels", "table": "camvid11"}}, {"videos": "a.mp4"}),
}


@pytest.mark.parametrize("case", INSIDE)
def test_user_data_inside_artifacts_are_refused(case, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    section, entry = INSIDE[case]
    path = edited(tmp_path, with_entries(data_sets={"mine": section, "x": {"kind": "camvid"}}))
    path.with_name("paths.yaml").write_text(yaml.safe_dump({"mine": entry}))
    with pytest.raises(UserError, match=r"data_sets\.mine\..* is in artifacts/, .*to data/mine"):
        read_params(path)


def test_links_into_artifacts_are_refused_and_folders_beside_it_are_not(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "artifacts/mine").mkdir(parents=True)
    (tmp_path / "link").symlink_to(tmp_path / "artifacts/mine")
    mine = {"data_sets": {"mine": {"kind": "camvid"}}, "optical_flow": {"mine": {}}}
    path = edited(tmp_path, with_entries(**mine))
    path.with_name("paths.yaml").write_text("mine: {root: link/a}")
    with pytest.raises(UserError, match=r"link/a is in artifacts/"):
        read_params(path)
    for root in ("data/mine", "artifacts2/mine", str(tmp_path / "mine")):
        path.with_name("paths.yaml").write_text(yaml.safe_dump({"mine": {"root": root}}))
        assert str(read_params(path).data_sets["mine"].root) == root


def test_a_duplicate_key_is_an_error():
    text = SHIPPED.read_text().replace("optical_flow:  ", "  street_camera: {kind: footage}\noptical_flow:  ")
    with pytest.raises(UserError, match=r'duplicate key "street_camera" .* line \d+'):
        check_params(text)
    assert parse("a: &a {x: 1}\nb: &b {<<: *a, x: 2}\nc: {<<: *b, x: 3}")["c"] == {"x": 3}  # merged, not twice


def with_entries(**sections):
    """A change of params.yaml: entries added to its sections, or a list in place of another one."""

    def change(raw):
        for section, entries in sections.items():
            raw[section] = {**raw[section], **entries} if isinstance(entries, dict) else entries

    return change


def test_a_recipe_can_continue_another(tmp_path):
    after = {"start": "stcl", "network": "lite0", "method": {"name": "self_training"}}
    params = read_params(edited(tmp_path, with_entries(continued={"stcl_then": after})))
    assert params.recipe_names[-1] == "stcl_then"
    assert params.training_of("stcl_then") == params.adaptation
    twice = {"stcl_then": after, "last": after | {"start": "stcl_then"}}
    with pytest.raises(UserError, match=r"continued.last.start: 'stcl_then' is itself a continued recipe"):
        read_params(edited(tmp_path, with_entries(continued=twice)))
    for wrong, sentence in (
        ({"start": "stlc"}, "did you mean 'stcl'"),
        ({"name": "other"}, "is named by its key"),
        ({"network": {"preset": "mobilenet"}}, "trains the model of 'stcl' on"),
        ({"temporal": "fusio"}, r"continued.stcl_then.temporal"),
        ({"method": {"name": "tps", "stps": 3}}, "stps"),
    ):
        with pytest.raises(UserError, match=sentence):
            read_params(edited(tmp_path, with_entries(continued={"stcl_then": after | wrong})))


def test_a_taught_recipe_can_state_its_network_in_place(tmp_path):
    def read(network, name="small"):
        recipe = {"preset": "distilled", "start": "stcl", "network": network}
        return read_params(edited(tmp_path, with_entries(continued={name: recipe})))

    params = read({"preset": "mobilenet", "channels": 16})
    assert (params.recipe("small").network, [*params.networks]) == ("small", ["lite0"])
    assert params.network_of("small").arguments["channels"] == 16
    assert params.network_of("stcl") == params.networks["lite0"]
    assert read({"start": "street-lite0"}).network_of("small").kind == "deeplab"
    for network, name, sentence in (
        ({"preset": "mobilenet", "chanels": 1}, "small", "continued.small.network.chanels"),
        ({"preset": "mobilenet", "start": 1}, "small", "continued.small.network.start"),
        ({"preset": "dinov2_tuned"}, "small", "only an entry of `networks` is pretrained"),
        ({"preset": "mobilenet"}, "lite0", "which `networks` has too"),
        ("lite0", "stcl", "there is a recipe 'stcl' already"),
    ):
        with pytest.raises(UserError, match=sentence):
            read(network, name)


def test_a_method_and_its_network_have_to_fit(tmp_path):
    fast = {"network": "lite0", "temporal": {"kind": "davss"}, "method": {"name": "davss"}}
    recipes = {
        "fast": fast,
        "plain": {"network": "lite0", "method": {"name": "supervised"}},
        "fused": {"network": "lite0", "temporal": "fusion", "method": {"name": "stcl"}},
    }

    def read(start, more, **others):
        after = {"start": start, "network": "lite0", "method": {"name": "stcl"}} | more
        return read_params(edited(tmp_path, with_entries(recipes=recipes | others, continued={"after": after})))

    read("fast", {"temporal": "none"})
    read("plain", {"method": {"name": "quadmix"}})
    read("fast", {"method": {"name": "davss"}})
    read(
        "fast", {"temporal": fast["temporal"] | {"interval": 5}, "method": {"name": "davss"}, "training": {"steps": 0}}
    )
    with pytest.raises(UserError, match=r"training\.steps: 0 would leave the temporal module 'davss' untrained"):
        read("plain", {"temporal": "davss", "method": {"name": "davss"}, "training": {"steps": 0}})
    with pytest.raises(UserError, match=r"recipes\.idle\.training\.steps: 0 would leave"):
        read("plain", {}, idle=fast | {"training": {"steps": 0}})
    for start, more, sentence in (
        ("fast", {}, "method: method 'stcl' cannot train a network with key frames"),
        (
            "fused",
            {"method": {"name": "quadmix"}},
            "temporal: method 'quadmix' trains on single frames",
        ),
        ("fused", {"method": {"name": "davss"}}, "temporal: method 'davss' trains the temporal module"),
    ):
        with pytest.raises(UserError, match=rf"continued.after.{sentence}"):
            read(start, more)
    with pytest.raises(UserError, match=r"recipes.slow.temporal: method 'davss' trains the temporal module 'davss'"):
        read("plain", {}, slow={"network": "lite0", "method": {"name": "davss"}})


@pytest.mark.parametrize(
    ("network", "sentence"),
    [
        ({"dropout": 2.0}, r"networks\.mine\.dropout: Input should be less than 1 \(it is 2\.0\)"),
        ({"output_stride": 12}, r"networks\.mine\.output_stride: Input should be 2, 4, 8, 16 or 32"),
        ({"temporal": {"kind": "tmanet", "frames": 0}}, r"networks\.mine\.temporal\.frames: .*greater than 0"),
        ({"temporal": {"kind": "dtern", "kernels": [4]}}, r"networks\.mine\.temporal\.kernels\.0: .*odd"),
    ],
)
def test_arguments_of_networks_are_checked_before_anything_runs(tmp_path, network, sentence):
    with pytest.raises(UserError, match=rf"params\.yaml: {sentence}"):
        read_params(edited(tmp_path, with_entries(networks={"mine": {"kind": "deeplab"} | network})))


def test_arguments_of_an_added_temporal_module_are_checked(tmp_path):
    recipe = {"network": "lite0", "temporal": {"kind": "davss", "interval": 2.5}, "method": {"name": "davss"}}
    with pytest.raises(UserError, match=r"recipes\.fast\.temporal\.interval: .*integer"):
        read_params(edited(tmp_path, with_entries(recipes={"fast": recipe})))


def test_temporal_modules_are_checked(tmp_path):
    network = {"kind": "deeplab", "pretrained": False, "temporal": {"kind": "fusion"}}
    recipe = {"network": "fused", "method": {"name": "stcl"}}
    path = edited(tmp_path, with_entries(networks={"fused": network}, recipes={"r": recipe}))
    assert read_params(path).networks["fused"].model.temporal.kind == "fusion"
    with pytest.raises(UserError, match="has temporal module 'fusion' already"):
        read_params(
            edited(tmp_path, with_entries(networks={"fused": network}, recipes={"r": recipe | {"temporal": "fusion"}}))
        )
    network["temporal"] = {"kind": "fusion", "frames": 2}
    with pytest.raises(UserError, match=r"unknown key 'networks\.fused\.temporal\.frames'"):
        read_params(edited(tmp_path, with_entries(networks={"fused": network})))


@pytest.mark.parametrize("number", [".inf", "-.Inf", ".nan", "inf", "'NaN'", "1e999", "1.0e+400"])
def test_a_number_that_is_not_finite_is_refused(number):
    text = SHIPPED.read_text().replace("lr: 1.0e-3", f"lr: {number}")
    with pytest.raises(UserError, match=r"params\.yaml: .*optimizer\.lr: "):
        check_params(text)
    assert parse("{lr: 1e-3, name: infinite, note: 'a.info'}")["name"] == "infinite"
