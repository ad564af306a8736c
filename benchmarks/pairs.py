"""The pairs of a source and a target that the benchmarks adapt to; domain_sets.py has the sets that they name."""

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True)
class Pair:
    """A source, if there is one, and a target.

    Attributes:
        tuned: whether settings were chosen with the labels of the target's first half.
        is_video: whether the target consists of clips, all of whose frames are scored.
        unseen: sets with the same classes in other scenes.
        is_street: whether the bundled street model is adapted, without class names.
        has_video_source: whether the source consists of clips too.
    """

    source: str | None
    target: str
    tuned: bool = False
    is_video: bool = False
    unseen: Sequence[str] = ()
    is_street: bool = False
    has_video_source: bool = False


PAIRS = {
    "cables": Pair("cables_sim", "cables_real", True),
    "desk": Pair("desk_sim", "desk_real", True),
    "camvid": Pair("idda", "camvid", True, unseen=["0001TP"]),
    "vessels": Pair("first_vessels", "later_vessels", True),
    "cityscapes": Pair("idda", "cityscapes"),
    "nuclei": Pair("nuclei_sim", "nuclei_real", True),
    "cracks": Pair("first_cracks", "later_cracks", True),
    "membranes": Pair("first_membranes", "later_membranes"),
    "rooms": Pair("indoor_sim", "indoor_real", True),
    "drive": Pair("CARLA", "0016E5", True),
    "dusk": Pair("CARLA", "0001TP", True),
    "car_parts": Pair("other_cars", "cars", True),
    "crops": Pair("first_crops", "later_crops", True),
    "walls": Pair("walls_sim", "walls_real", True),
    "octa": Pair("octa_sim", "octa_real", True),
    "eyes": Pair("eyes_sim", "eyes_real", True),
    "gates": Pair("gates_sim", "gates_real", True, is_video=True),
    "mito": Pair("mito_sim", "mito_real", True),
    "polyps": Pair("polyps_sim", "polyps_real", True),
    "brain": Pair("brain_sim", "brain_real", True),
    "people": Pair("people_sim", "people_real", True, is_video=True),
    "dirt": Pair("dirt_sim", "dirt_real", is_video=True, has_video_source=True),
    "corridor": Pair("corridor_sim", "corridor_real", is_video=True, has_video_source=True),
    "city": Pair("idda", "city"),
    "camvid_clip": Pair("idda", "camvid_clip", is_video=True),
    "belt": Pair("belt_sim", "belt_real", True, is_video=True),
    "xiph": Pair(None, "xiph", True, is_video=True),
    "cctv": Pair(None, "cctv", is_video=True),
    "davis": Pair(None, "davis", is_video=True),
    "xiph_half": Pair(None, "some_xiph", True, is_video=True, unseen=["other_xiph"]),
    "cctv_half": Pair(None, "some_cctv", is_video=True, unseen=["other_cctv"]),
    "davis_half": Pair(None, "some_davis", is_video=True, unseen=["other_davis"]),
    "tabletop": Pair(None, "tabletop", True, is_video=True),
    "underwater": Pair(None, "underwater", True),
    "aerial": Pair(None, "aerial", True),
    "crops_by_names": Pair(None, "crops"),
    "street_day": Pair(None, "camvid", True, unseen=["camvid_dusk", "carla_drive"], is_street=True),
    "street_dusk": Pair(None, "camvid_dusk", True, unseen=["camvid", "carla_drive"], is_street=True),
    "street_carla": Pair(None, "carla_drive", True, unseen=["camvid", "camvid_dusk"], is_street=True),
    "street_clip": Pair(None, "camvid_clip", is_video=True, unseen=["camvid_dusk", "carla_drive"], is_street=True),
}
