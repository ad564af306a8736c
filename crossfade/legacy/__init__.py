"""All that serves earlier programs alone. `importing` adds it to today's modules when they load.

- `modules`: the table of modules that have moved or were removed.
- `names`: the tables of names, members, calls and results that have changed.
- `renamed`: keys of params.yaml and of models, and options of methods and commands.
- `verdicts`: the earlier recipes in `Adapted.verdicts`.
- `projects`: graphs without the stages of teachers.
- `entries`, `importing`, `attaching`: what an entry of the tables says, and how it takes effect.
- `kept`: the earlier code. A module of it is loaded when a program uses what it holds.
"""
