"""Backward compatibility with earlier releases. `importing` adds the old names to the current modules as they load.

- `modules`: the modules that were moved or removed.
- `names`: the tables of names, members, calls and results that have changed.
- `renamed`: keys of params.yaml and of models, and options of methods and commands.
- `verdicts`: the earlier recipes in `Adapted.verdicts`.
- `projects`: projects whose dvc.yaml lacks the teacher stages.
- `entries`, `importing`, `attaching`: the type of a table entry, and the import hooks that apply the entries.
- `kept`: the code behind deprecated names, which is imported only when a program uses one.
"""
