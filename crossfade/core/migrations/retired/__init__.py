"""The options that have gone, each with the value that it always has now.

A key is a dotted path in params.yaml, in which `*` stands for the name of an entry. One that begins with `method.` or
`training.` holds wherever such a section stands, and one of `networks.*` also holds for model.json. The value `...`
means that the option is dropped whatever its value is.
"""

from crossfade.core.migrations.retired import data, networks, teachers

RETIRED = data.RETIRED | networks.RETIRED | teachers.RETIRED
