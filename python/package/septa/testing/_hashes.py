"""Makes the order of a set of tasks, streams or other objects repeatable.

Python hashes an object by its address, which differs between processes. In a run, it gets a hash from the seed.
"""

import gc
import sys
import weakref
from contextlib import suppress
from functools import partial
from random import Random
from typing import Any

# Py_TPFLAGS_HAVE_GC. Without it, the existing instances of a class cannot be found.
IS_COLLECTED = 1 << 14
UNCHANGED_PACKAGES = sys.stdlib_module_names - {"asyncio", "__main__"} | {"_pytest", "pluggy"}

_by_address: dict[int, tuple[int, weakref.ref[object]]] = {}
_rng: Random | None = None


def prepare() -> None:
    """Change the classes that exist by now. Their instances keep their hashes, since tables already hold them."""
    everything = gc.get_objects()
    classes: list[Any] = [it for it in everything if issubclass(type(it), type) and it.__hash__ is object.__hash__]
    for kind in classes:
        package = str(getattr(kind, "__module__", "builtins")).partition(".")[0]
        can_track = kind.__weakrefoffset__ and kind.__flags__ & IS_COLLECTED and not issubclass(kind, type)
        if can_track and package not in UNCHANGED_PACKAGES and "__hash__" not in vars(kind):
            # Most classes that are written in C are immutable.
            with suppress(TypeError):
                type.__setattr__(kind, "__hash__", _hash)

    for it in everything:
        method: object = type(it).__hash__
        if method is _hash and id(it) not in _by_address and _original(type(it)) is object.__hash__:
            _assign(it)


def restart(seed: int) -> None:
    global _rng
    _rng = Random(f"{seed} hashes")


def _hash(self: object) -> int:
    if known := _by_address.get(id(self)):
        return known[0]
    # A changed class can precede `tuple` or `dict` among the bases of another.
    original = _original(type(self))
    if original is None:
        raise TypeError(f"unhashable type: {type(self).__name__!r}")
    return _assign(self) if original is object.__hash__ else int(original(self))


def _original(kind: type) -> Any:
    """Return the `__hash__` that follows ours among the bases of a class."""
    methods = [vars(base)["__hash__"] for base in kind.__mro__ if "__hash__" in vars(base)]
    return next(method for method in methods[methods.index(_hash) :] if method is not _hash)


def _assign(it: object) -> int:
    value = _rng.getrandbits(60) if _rng else object.__hash__(it)
    _by_address[id(it)] = (value, weakref.ref(it, partial(_by_address.pop, id(it))))
    return value
