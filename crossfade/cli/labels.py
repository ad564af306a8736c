"""`crossfade labels`: show a label space, or how a list of classes is understood."""

import argparse
from pathlib import Path


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade labels`."""
    parser.add_argument(
        "name",
        nargs="?",
        metavar="NAME",
        help="a label space, a model folder or a class list; without it, all are listed",
    )


def main(options: argparse.Namespace) -> int:
    """Print one line for each class: its color and the ids of every data set that are mapped to it."""
    from rich import box
    from rich.console import Console
    from rich.markup import escape
    from rich.table import Table

    from crossfade.core.yaml_files import FILE
    from crossfade.data.label_space import IGNORE, OWN, label_space_names
    from crossfade.labels.classes.class_list import CLASS_LIST_SUFFIXES, ClassList, find_classes, find_label_space

    console = Console()
    if options.name is None:
        console.print("\n".join(label_space_names()), highlight=False)
        return 0
    if options.name not in label_space_names() and (folder := Path(options.name)).is_dir():
        described = folder / "model.json"
        options.name = str(described if described.is_file() else find_classes(folder) or options.name)
    own: dict[str, ClassList] = {}
    if (
        options.name not in label_space_names()
        and Path(options.name).suffix.lower() not in CLASS_LIST_SUFFIXES
        and FILE.is_file()
    ):
        from crossfade.pipeline.config.schema import read_params

        own = read_params().label_spaces
    space = find_label_space(options.name, own)
    table = Table(title=escape(space.name), title_justify="left", box=box.SIMPLE_HEAD, pad_edge=False)
    is_own = OWN in space.tables
    headings = ("output", "class", "", "color", "id in labels") if is_own else ("id", "class", "", *space.tables)
    for heading in headings:
        table.add_column(heading, no_wrap=heading in ("class", "color"), min_width=len(heading))
    for k, (name, color) in enumerate(zip(space.classes, space.colors, strict=True)):
        cells = [", ".join(str(i) for i, to in ids.items() if to == k) or "–" for ids in space.tables.values()]
        code = f"#{color.tobytes().hex()}"
        title = escape(name) + (" (not scored)" if name in space.unscored else "")
        table.add_row(str(k), title, f"[on {code}]    [/]", *([code] if is_own else []), *cells)
    least = console.measure(table, options=console.options.update_width(1000)).minimum
    console.width = max(console.width, least + len(table.columns))  # a narrow terminal wraps lines; nothing is cut off
    console.print(table)
    for name, phrases in space.phrases.items():
        console.print(f"{name} is read as: {'; '.join(phrases)}", highlight=False, markup=False, emoji=False)
    if is_own:
        ignored = sorted(k for k, to in ({IGNORE: IGNORE} | space.tables[OWN]).items() if to == IGNORE)
        console.print(f"ignored ids: {', '.join(map(str, ignored)) or 'none'}; other ids are errors", highlight=False)
    else:
        console.print("all other ids of these data sets, and 255, are ignored", highlight=False)
    return 0
