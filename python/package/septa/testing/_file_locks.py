"""Releases the locks that a crashed host has on real files, as the operating system would."""

import os
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from typing import Any
from weakref import ref

from ._hosts import Life, caller


def connect_database(connect: Callable[..., Any], *arguments: Any, factory: type, **options: Any) -> Any:
    """Work like `sqlite3.connect`. A crash closes the connection from any thread, and so undoes its transaction."""
    options["check_same_thread"] = False
    connection = connect(*arguments, factory=_with_weak_references(factory), **options)
    on_crash = caller().on_crash
    weak = ref(connection, on_crash.pop)

    def close() -> None:
        if open_connection := weak():
            open_connection.close()

    on_crash[weak] = close
    return connection


def unlock_on_crash(life: Life, descriptor: int) -> None:
    import fcntl

    file = os.fstat(descriptor)

    def unlock() -> None:
        # The descriptor may be closed, or belong to another file by now.
        with suppress(OSError):
            if os.path.samestat(file, os.fstat(descriptor)):
                fcntl.flock(descriptor, fcntl.LOCK_UN)

    life.on_crash["flock", descriptor] = unlock


@cache
def _with_weak_references(kind: type) -> type:
    return type(kind.__name__, (kind,), {})
