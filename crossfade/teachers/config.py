"""The options of teachers: which one a recipe learns from, and how its predictions become pseudo-labels."""

from typing import Annotated, Any, Literal, Self

from pydantic import Field, NonNegativeInt, PositiveInt, field_validator, model_validator

from crossfade.core.validation import Section

TeacherKind = Literal["ema", "frozen", "recipe", "model", "labels", "pseudo_labels"]
USE_TEACHERS = (
    "add `NAME: {kind: model, folder: MODEL}` to `teachers`, and write `teacher: {kind: pseudo_labels, name: NAME}`"
)
"""How a message says to let a model label the target before the training."""


class TeacherSource(Section):
    """Whose predictions a student learns from.

    Attributes:
        kind: "ema": the EMA of the student's weights; "frozen": the source model; "recipe": the model of the recipe
            that a recipe of `continued` names as `start`; "model": that in `folder`; "labels": the label images in
            `folder`; "pseudo_labels": those that the entry `name` of `teachers` has written.
        folder: of a model, or the name of a model that comes with crossfade; or of label images. Relative to the
            project.
        table: the label mapping of the label images; None: the ids are those of the pair's classes.
        name: a key of `teachers` in params.yaml.
        class_balance: for "pseudo_labels", the power of the inverse class frequency by which their pixels are weighted;
            0: all the same.
    """

    kind: TeacherKind
    folder: str | None = None
    table: str | None = None
    name: str | None = None
    class_balance: float = Field(default=0.0, ge=0.0, le=1.0)

    @model_validator(mode="before")
    @classmethod
    def _from_name(cls, raw: Any) -> Any:
        return {"kind": raw} if isinstance(raw, str) else raw

    @model_validator(mode="after")
    def _folder_where_read(self) -> Self:
        if (self.folder is not None) != (self.kind in ("model", "labels")):
            raise ValueError("`folder` belongs to `kind: model` and `kind: labels`, which need it")
        if self.table is not None and self.kind != "labels":
            raise ValueError("`table` belongs to `kind: labels`")
        if (self.name is not None) != (self.kind == "pseudo_labels"):
            raise ValueError("`name` belongs to `kind: pseudo_labels`, which needs it")
        if self.class_balance > 0 and self.kind != "pseudo_labels":
            raise ValueError("`class_balance` belongs to `kind: pseudo_labels`")
        return self

    @property
    def is_another(self) -> bool:
        """Whether the teacher is another model than the one that is trained."""
        return self.kind in ("recipe", "model", "labels", "pseudo_labels")


class RefinementConfig(Section):
    """How a teacher's probabilities are refined before each pixel gets the most probable class.

    The spatial prior is that of CBST-SP (Zou et al., ECCV 2018), but it is estimated on the target itself.

    Attributes:
        start_weight: The teacher's probabilities are multiplied by those of the source model to this power; 0: the
            teacher labels alone.
        spatial_prior: Power of the prior, which says how much more frequent a class is around a pixel's position than
            elsewhere in the target; 0: no prior.
        surfaces_only: The source model and the prior only choose among stuff classes (see `islands`). They tell road
            from sidewalk, but would erase the signs and poles that a better teacher finds.
        edges: Iterations of edge-aware mask refinement (PAMR); 0: none.
        islands: A region of one stuff class (road, building, sky, vegetation and the like) that another one surrounds
            is relabeled if it covers at most this fraction of the frame; 0: none is.
    """

    start_weight: float = Field(default=0.0, ge=0.0, le=4.0)
    spatial_prior: float = Field(default=0.5, ge=0.0, le=1.0)
    surfaces_only: bool = False
    edges: int = Field(default=0, ge=0, le=50)
    islands: float = Field(default=0.03, ge=0.0, le=1.0)


class OfflineConfig(RefinementConfig):
    """How a frozen teacher labels the target once, before the training; see also RefinementConfig.

    Attributes:
        scales: Factors of the frame's height and width, over which the probabilities are averaged.
        flip: Average over the flipped frames too.
        frames: The largest number of frames that are labeled, spread evenly; only these are trained on.
        class_balance: Power of the inverse class frequency by which labeled pixels weigh; 0: all the same. It is for
            another teacher alone, because a rare class that the source model sees wrongly would confirm itself.
    """

    scales: tuple[Annotated[float, Field(ge=0.25, le=4.0)], ...] = Field(default=(0.75, 1.0, 1.5), min_length=1)
    flip: bool = True
    frames: PositiveInt = 200
    class_balance: float = Field(default=0.0, ge=0.0, le=1.0)


DISPUTED_LIKENESS = 0.6
"""Below this likeness to its class, a region is stored as disputed even if all candidates agree on it."""


class StudentConfig(Section):
    """How the source model is trained further, on the labeled source, to become a candidate of the vote.

    Attributes:
        method: The `name` of a method and its options. It takes any others that it has from the pretraining's method.
        training: What differs from the training of the pretraining, whose `seed_offset` is raised for other crops.
        restyle: Whether the source's frames are restyled like the target's before the method gets them.
    """

    method: dict[str, Any]
    training: dict[str, Any] = Field(default_factory=dict)
    restyle: bool = False


STUDENTS = {
    "restyled": StudentConfig(
        method={"name": "supervised", "batch_norm": {"statistics": "source", "student": "fixed"}}, restyle=True
    ),
    "recolored": StudentConfig(method={"name": "mean_teacher", "new_head": False, "recolor": 0.5}),
}
"""The students of the candidates that come with crossfade."""


class VoteConfig(Section):
    """Who votes on the pseudo-labels, and how the votes are counted.

    Attributes:
        candidates: Who votes: any of "teacher", "refined_teacher", "source_model", "color_matched", "restyled" and
            "recolored", and those that an extension adds.
        students: The trainings of those candidates that have a student of their own, by the candidates' names. An
            entry replaces the default of that name.
        scored_frames: The largest number of frames on which the scale consistency is measured.
        min_likeness: From this likeness to its class on, a disputed region counts for the candidate that has found it,
            and below it against that one. The class's examples in the target have a mean likeness of 1.
        false_likeness: Below this likeness, regions become background even if all candidates agree on them, provided
            that they make up a tenth of what a candidate finds of their class.
        time_decay: In a clip, the votes of the next labeled frame count by this factor where optical flow tracks a
            pixel there, those of the one after it by its square, and so on in both directions; 0: they do not.
        prior_powers: A student overstates rare classes. So its probabilities are multiplied by the classes' shares of
            the source, to one of these powers: the most consistent one, up to that which gives it those shares.
    """

    candidates: tuple[str, ...] = Field(
        default=("teacher", "refined_teacher", "source_model", "restyled"), min_length=1
    )
    students: dict[str, StudentConfig] = STUDENTS
    scored_frames: PositiveInt = 8
    min_likeness: float = 0.65
    false_likeness: float = Field(default=0.45, le=DISPUTED_LIKENESS)
    time_decay: float = Field(default=0.8, ge=0.0, le=1.0)
    prior_powers: tuple[Annotated[float, Field(ge=0.0, le=4.0)], ...] = Field(default=(0.0,), min_length=1)

    @field_validator("students")
    @classmethod
    def _with_defaults(cls, students: dict[str, StudentConfig]) -> dict[str, StudentConfig]:
        return STUDENTS | students


class TeacherOptions(Section):
    """What every entry of `teachers` in params.yaml has; each kind of teacher adds its own options.

    Attributes:
        kind: A key of `TEACHERS`; each kind narrows its type to that one literal.
        frames: The largest number of frames that the teacher reads of the target, or of each of its `batches`. They
            are chosen for their variety.
        train_labels: How many labeled frames of the target the teacher learns from; null: none.
        refine: How its probabilities become pseudo-labels.
        propagate: Over how many frames before and after each labeled one the pseudo-labels are warped along optical
            flow; 0: they are not; null: as far as it tracks most of a frame.
        answers: An answers.json of `crossfade review`, relative to the project. The teacher learns from its answers,
            except those about frames that are scored with labels.
        source_model: The folder or name of the model that is adapted, if the recipe trains another network or the
            teacher is to learn from it. It teaches the classes that no labels show, and takes part in `refine`.
        vote: How a network that has learned the source with a detail branch votes beside the teacher; null: the
            teacher labels alone, as it does for every other network.
    """

    kind: str
    frames: PositiveInt = 40
    train_labels: PositiveInt | None = None
    refine: RefinementConfig = RefinementConfig()
    propagate: NonNegativeInt | None = 2
    answers: str | None = None
    source_model: str | None = None
    vote: VoteConfig | None = VoteConfig()

    @property
    def title(self) -> str:
        """What the teacher is called in messages and on pages."""
        return self.kind

    @property
    def variant(self) -> str:
        """The title, with the models that help the teacher."""
        return self.title
