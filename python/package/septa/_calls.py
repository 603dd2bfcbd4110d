"""Counts the calls that wait in this package, where the host cannot see them."""

from collections.abc import Callable


class Calls:
    """A context manager around each such call. A shutdown waits until none is left."""

    __slots__ = ("count", "on_change")

    def __init__(self) -> None:
        self.count = 0
        self.on_change: Callable[[], None] | None = None

    def __enter__(self) -> None:
        self.count += 1
        if self.on_change:
            self.on_change()

    def __exit__(self, *_: object) -> None:
        self.count -= 1
        if self.on_change:
            self.on_change()
