"""The frozen transformer that teachers and students share.

`encoder` finds it in a network, `precision` runs it in int8 or bfloat16, and `features` caches what it computes.
`patches` has the loss of a head on these features.
"""
