"""Gives the nodes of a run their keys, seeds and clocks."""

from collections.abc import Callable
from functools import partial
from pathlib import Path
from random import Random
from typing import NoReturn

from .. import _node, _simulated
from .._native import Host, simulate_hosts
from ._hosts import caller, current
from ._scheduler import SECOND

SEED_SIZE = 32


def simulate(seed: int) -> None:
    simulate_hosts(partial(_inputs, Random(f"{seed} identities")))
    _simulated.key_of_node = _key_of_node
    _simulated.key_in_file = _key_in_file
    vars(_node)["Multicast"] = _refuse_mdns
    # The addresses of the real machine must not reach a simulated node.
    vars(_node)["InterfaceWatch"] = lambda *_: None
    # A crash closes no node, and a line that the garbage collector logs would differ in a replay.
    vars(_node)["UnclosedWarning"] = lambda _: None


def _inputs(identities: Random) -> tuple[bytes, float, Callable[[], float]]:
    if not (life := current()):
        return identities.randbytes(SEED_SIZE), 0, lambda: 0
    clock = life.machine.clock
    origin = clock.monotonic()
    seed = life.machine.rng.randbytes(SEED_SIZE)
    return seed, clock.unix_time() / SECOND, lambda: (clock.monotonic() - origin) / SECOND


def _key_of_node(node: _node.Node, key: bytes | None) -> bytes | None:
    """Give the host's identity to a node without a key, unless another open node has it."""
    life = caller()
    own = life.machine.identity.key
    if key == own or not life.node or life.node._closing:
        life.node = node
        return own if key is None else key
    return key


def _key_in_file(path: Path) -> bytes:
    """Return the host's identity for the first path, and other keys for others. No real key is read or written."""
    machine = caller().machine
    if str(path) not in machine.key_files:
        machine.key_files[str(path)] = Host().key if machine.key_files else machine.identity.key
    return machine.key_files[str(path)]


def _refuse_mdns(*_: object) -> NoReturn:
    caller().refuse("uses mDNS, which is not simulated", "pass `bootstrap=[cx.address(name)]`")
