"""Makes the standard library follow the clocks, the randomness and the sockets of a host."""

import asyncio
import ctypes
import datetime
import gc
import os
import queue
import random
import signal
import socket
import sys
import threading
import time
import uuid
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from types import ModuleType, SimpleNamespace
from typing import Any
from weakref import WeakKeyDictionary

from . import _signals
from ._blocking import Lock
from ._file_locks import connect_database
from ._futures import Task, ThreadsafeFuture
from ._hosts import caller, current
from ._scheduler import SECOND
from ._sockets import Sockets

# The modules that create sockets only for an event loop. The last one dials for aiohttp.
SOCKET_USERS = {"asyncio.base_events", "septa._sockets", "septa._udp", "aiohappyeyeballs.impl"}

# The generators that the system has seeded before a run, in the order of their creation.
_unseeded: WeakKeyDictionary[random.Random, None] = WeakKeyDictionary()


class Switch:
    """Calls one function on the threads of hosts, and the original elsewhere. Like a builtin, it binds no `self`."""

    def __init__(self, real: Callable[..., Any], simulated: Callable[..., Any]) -> None:
        self.__name__ = self.__qualname__ = real.__name__
        self.__wrapped__ = real
        self._simulated = simulated

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        return (self._simulated if current() else self.__wrapped__)(*arguments, **options)


def install_switches() -> None:
    """Prepare a worker before it imports the program, which can then keep references such as `monotonic`."""
    switches = {id(real): Switch(real, simulated) for real, simulated in _replacements().items()}
    for module in list(sys.modules.values()):
        names = vars(module) if isinstance(module, ModuleType) else {}
        names.update({name: switches[id(value)] for name, value in names.items() if id(value) in switches})

    _set_class_method(datetime.date, "today", lambda cls: cls.fromtimestamp(time.time()))
    _set_class_method(datetime.datetime, "now", lambda cls, tz=None: cls.fromtimestamp(time.time(), tz))
    _set_class_method(datetime.datetime, "utcnow", lambda cls: cls.now(datetime.UTC).replace(tzinfo=None))
    _intercept_seeding()


def simulate(seed: int, sockets: Sockets) -> None:
    """Make the changes that only the process of a run can have."""
    for number, generator in enumerate(list(_unseeded)):
        generator.seed(f"{seed} generator {number}")
    random.seed(f"{seed} random")
    # `uuid1` would ask libuuid and the network card.
    vars(uuid).update(_generate_time_safe=None, _node=1)
    vars(threading).update(Lock=Lock, _allocate_lock=Lock, _CRLock=None)
    vars(queue)["SimpleQueue"] = vars(queue)["_PySimpleQueue"]

    for module in asyncio, asyncio.tasks:
        vars(module)["Task"] = Task
    vars(asyncio.tasks)["concurrent"] = SimpleNamespace(futures=SimpleNamespace(Future=ThreadsafeFuture))
    for name in SOCKET_USERS & sys.modules.keys():
        vars(sys.modules[name])["socket"] = SimpleNamespace(**vars(socket) | {"socket": sockets.create})


def _replacements() -> dict[Callable[..., Any], Callable[..., Any]]:
    strftime = time.strftime
    asctime = time.asctime
    replacements: dict[Callable[..., Any], Callable[..., Any]] = {
        time.time: lambda: _unix_time() / SECOND,
        time.time_ns: _unix_time,
        time.monotonic: lambda: _monotonic() / SECOND,
        time.monotonic_ns: _monotonic,
        time.perf_counter: lambda: _monotonic() / SECOND,
        time.perf_counter_ns: _monotonic,
        time.clock_gettime: lambda clock: _read_clock(clock) / SECOND,
        time.clock_gettime_ns: _read_clock,
        time.gmtime: _now_by_default(time.gmtime),
        time.localtime: _now_by_default(time.localtime),
        time.ctime: _now_by_default(time.ctime),
        time.asctime: lambda moment=None: asctime(moment or time.localtime()),
        time.strftime: lambda form, moment=None: strftime(form, moment or time.localtime()),
        time.sleep: _sleep,
        os.urandom: _random_bytes,
        socket.gethostname: lambda: caller().machine.name,
        signal.signal: _signals.set_handler,
        signal.raise_signal: _signals.raise_signal,
        os.kill: partial(_signals.kill, os.kill),
    }
    if hasattr(os, "getrandom"):
        replacements[os.getrandom] = _random_bytes
    # Python can be built without it.
    with suppress(ImportError):
        import sqlite3

        replacements[sqlite3.connect] = partial(connect_database, sqlite3.connect, factory=sqlite3.Connection)
    return replacements


def _unix_time() -> int:
    return caller().machine.clock.unix_time()


def _monotonic() -> int:
    return caller().machine.clock.monotonic()


def _read_clock(clock: int) -> int:
    return _unix_time() if clock == time.CLOCK_REALTIME else _monotonic()


def _now_by_default(convert: Callable[[float], object]) -> Callable[..., object]:
    return lambda seconds=None: convert(time.time() if seconds is None else seconds)


def _sleep(seconds: float) -> None:
    if seconds < 0:
        raise ValueError("sleep length must be non-negative")
    # Even `sleep(0)` lets other threads run.
    caller().wait(lambda: False, seconds or 1 / SECOND)


def _random_bytes(size: int, flags: int = 0) -> bytes:
    return caller().machine.rng.randbytes(size)


def _set_class_method(kind: type, name: str, method: Callable[..., Any]) -> None:
    """Change a class that is written in C. A subclass in its place would break `isinstance` and native libraries."""
    (attributes,) = gc.get_referents(vars(kind))
    method.__name__ = name
    attributes[name] = classmethod(method)
    ctypes.pythonapi.PyType_Modified(ctypes.py_object(kind))


def _intercept_seeding() -> None:
    """Make `Random()` take its seed from `os.urandom`. It would ask the system directly."""
    original = random.Random.seed

    def seed(self: random.Random, a: Any = None, version: int = 2) -> None:
        _unseeded.pop(self, None)
        if a is None:
            _unseeded[self] = None
            a = os.urandom(32)
        original(self, a, version)

    type.__setattr__(random.Random, "seed", seed)
    vars(random)["seed"] = vars(random)["_inst"].seed
