"""The names, members, calls and results that earlier programs rely on.

A key is "module:name" or "module:Class.member" below `crossfade`. Its module may be one that has moved since. Where a
class or function has moved to another module, the keys of its members, calls and results name that one.
"""

from crossfade.legacy.entries import Kept

NAMES: dict[str, Kept] = {}
"""Names that have left a module."""

MEMBERS: dict[str, Kept] = {}
"""Members that have left a class."""

CALLS: dict[str, Kept] = {}
"""Functions and methods that had other arguments, and a function with these.

It gets the calls that today's arguments do not fit, and those that `when` picks. That of a class is its `__init__`.
"""

RESULTS: dict[str, Kept] = {}
"""Functions that returned another type, and a function that makes today's result serve as both."""
