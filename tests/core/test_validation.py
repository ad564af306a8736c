"""Errors of pydantic become one sentence that names the key as it is in the file, and the nearest valid one."""

from typing import Annotated, Literal

import pytest
from pydantic import BaseModel, ConfigDict, Field

from crossfade.core.errors import UserError
from crossfade.core.validation import validated


class Strict(BaseModel):
    model_config = ConfigDict(extra="forbid")


class Teacher(Strict):
    decay: float = 0.9


class Plain(Strict):
    name: Literal["plain"]


class Taught(Strict):
    name: Literal["taught"]
    teacher: Teacher = Teacher()


AnyMethod = Annotated[Plain | Taught, Field(discriminator="name")]


class Recipe(Strict):
    method: AnyMethod
    steps: int | None = None


class File(Strict):
    recipes: dict[str, Recipe] = Field(default_factory=dict)
    continued: list[Recipe] = Field(default_factory=list)
    methods: dict[str, AnyMethod] = Field(default_factory=dict)


def taught(**keys):
    return {"method": {"name": "taught", **keys}}


@pytest.mark.parametrize(
    ("raw", "sentence"),
    [
        ({"recipe": {}}, "unknown key 'recipe'; did you mean 'recipes'?"),
        ({"recipes": {"a": taught() | {"step": 1}}}, "unknown key 'recipes.a.step'; did you mean 'steps'?"),
        (
            {"recipes": {"taught": taught(teacher={"deacy": 1})}},  # the recipe has the name of a method
            "unknown key 'recipes.taught.method.teacher.deacy'; did you mean 'decay'?",
        ),
        (
            {"continued": [taught(), taught(techer={})]},
            "unknown key 'continued.1.method.techer'; did you mean 'teacher'?",
        ),
        ({"methods": {"a": {"name": "plain", "x": 1}}}, "unknown key 'methods.a.x'; known here: name"),
        (
            {"recipes": {"a": {"method": {"name": "tauhgt"}}}},
            "unknown name (recipes.a.method.name) 'tauhgt'; did you mean 'taught'? Known: plain, taught",
        ),
        ({"recipes": {"a": {"method": {}}}}, "recipes.a.method: the key 'name' is missing"),
        (
            {"recipes": {"a": taught(teacher={"decay": "much"})}},
            "recipes.a.method.teacher.decay: Input should be a valid number, unable to parse string as a number "
            "(it is 'much')",
        ),
        ({"recipes": {"a": {}}}, "recipes.a.method: Field required (it is {})"),
    ],
)
def test_the_first_problem_is_one_sentence(raw, sentence):
    with pytest.raises(UserError) as error:
        validated(File, raw)
    assert str(error.value) == sentence


def test_the_place_of_the_values_is_put_in_front():
    with pytest.raises(UserError, match=r"^unknown key 'params\.yaml\.recipes\.a\.step'"):
        validated(File, {"recipes": {"a": taught() | {"step": 1}}}, "params.yaml")


def test_what_is_valid_is_returned():
    read = validated(File, {"recipes": {"a": taught(teacher={"decay": 0.5})}})
    assert read.recipes["a"].method == Taught(name="taught", teacher=Teacher(decay=0.5))


def test_true_is_no_number():
    with pytest.raises(UserError, match=r"steps: a number is needed \(it is True\)"):
        validated(Recipe, {"method": {"name": "plain"}, "steps": True})
