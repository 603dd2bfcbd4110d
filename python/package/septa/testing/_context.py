"""The view that a program has of its run."""

import asyncio
import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from types import GenericAlias
from typing import cast

from ._hosts import Life, Machine
from ._sockets import NODE_PORT


@dataclass
class Common:
    """The state that all contexts of a run share."""

    machines: dict[str, Machine]
    disks: Path
    start_chaos: Callable[[], None]
    shared: dict[type, object] = field(default_factory=dict)


class Context:
    """The argument of each program of a `Test`. Nodes, tasks, time and randomness come from their usual modules."""

    def __init__(self, life: Life, common: Common, chaos_ended: asyncio.Event) -> None:
        self._life = life
        self._common = common
        self._chaos_ended = chaos_ended

    @property
    def name(self) -> str:
        """The name of this host."""
        return self._life.machine.name

    @property
    def restarts(self) -> int:
        """How often this host has crashed and restarted in this run."""
        return self._life.restarts

    @property
    def key(self) -> bytes:
        """The private key of this host. Its first `Node()` and `load_or_create_key` use it without being told."""
        return self._life.machine.identity.key

    @property
    def disk(self) -> Path:
        """A real folder of this host. It is empty when a run starts, and a crash loses no write to it."""
        folder = self._common.disks / str(self._life.machine.number)
        folder.mkdir(parents=True, exist_ok=True)
        return folder

    def address(self, name: str) -> str:
        """Return the address of a host's node, with its id. It works for whichever TCP port the node listens on."""
        return f"/ip4/{self._machine(name).ips[socket.AF_INET]}/tcp/{NODE_PORT}/p2p/{self.peer_id(name)}"

    def peer_id(self, name: str) -> str:
        """Return the id of a host's node."""
        return self._machine(name).identity.peer_id

    async def chaos(self) -> None:
        """Start the faults, unless they have begun, and wait until they have ended.

        Afterwards every host is up and the network works. Connections may be gone, and a node whose dials have failed
        may still wait before the next one.
        """
        self._common.start_chaos()
        await self._chaos_ended.wait()

    async def chaos_for(self, seconds: float) -> bool:
        """Work like `chaos`, but wait at most for `seconds`. Return True if the faults go on."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self.chaos()
        return not self._chaos_ended.is_set()

    def shared[T](self, kind: type[T]) -> T:
        """Return the one `kind()` that all hosts of this run share. It survives crashes."""
        if not isinstance(kind, type | GenericAlias):
            raise TypeError(f"`shared` takes a class, not {kind!r}")
        if kind not in self._common.shared:
            self._common.shared[kind] = kind()
        return cast("T", self._common.shared[kind])

    def _machine(self, name: str) -> Machine:
        if name not in self._common.machines:
            raise LookupError(f"the test has no host or client named {name!r}, only {list(self._common.machines)}")
        return self._common.machines[name]


Program = Callable[[Context], Awaitable[object]]
