"""Starts and ends the faults of a plan."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from ._hosts import Machine
from ._scheduler import SECOND
from ._sockets import Sockets


@dataclass
class Fault:
    text: str
    kind: str
    at: int
    length: int
    # Numbers, counted from 1.
    hosts: list[int]
    # The directions that it partitions.
    cuts: list[tuple[int, int]]
    # The bytes before a reset, the seconds of a jump, the ppm of a drift, the nanoseconds by which timers are late,
    # or the bytes per second of a slow link.
    amount: int
    # The reads and writes of its host for which it waits.
    aim: int


class Player:
    def __init__(self, machines: list[Machine], sockets: Sockets, boot: Callable[[Machine], None]) -> None:
        self._machines = machines
        self._scheduler = machines[0].scheduler
        self._journal = machines[0].journal
        self._sockets = sockets
        self._boot = boot
        self._active: list[Fault] = []
        self._crashes: Counter[Machine] = Counter()

    def play(self, faults: list[Fault]) -> None:
        for fault in faults:
            self._scheduler.after(fault.at, partial(self._aim if fault.aim else self._begin, fault))

    def heal(self) -> None:
        """End the active faults, and cancel those that still wait for traffic."""
        for machine in self._machines:
            machine.traffic_watchers.clear()
        for connection in self._sockets.connections():
            connection.reset_after = None
        for fault in list(self._active):
            self._end(fault)

    def _target(self, fault: Fault) -> Machine:
        return self._machines[fault.hosts[0] - 1]

    def _aim(self, fault: Fault) -> None:
        watchers = self._target(fault).traffic_watchers
        left = fault.aim

        def count() -> None:
            nonlocal left
            left -= 1
            if not left:
                watchers.remove(count)
                self._begin(fault)

        watchers.append(count)

    def _begin(self, fault: Fault) -> None:
        self._journal.log("*", fault.text)
        if fault.kind == "reset":
            self._reset(fault)
        elif fault.kind == "router-restart":
            self._silence_connections(fault)
        elif fault.kind == "calendar-jump":
            self._journal.fired(fault.kind)
            self._target(fault).clock.jumped += fault.amount * SECOND
        else:
            self._active.append(fault)
            self._change(fault, 1)
            self._scheduler.after(fault.length, partial(self._end, fault))

    def _end(self, fault: Fault) -> None:
        if fault in self._active:
            self._journal.log("*", f"end of {fault.text}")
            self._active.remove(fault)
            self._change(fault, -1)

    def _reset(self, fault: Fault) -> None:
        for end in self._sockets.connections():
            if end.peer and {end.machine.number, end.peer.machine.number} == set(fault.hosts):
                end.reset_after = min(fault.amount, end.reset_after or fault.amount)
                if not fault.amount:
                    end.reset()

    def _silence_connections(self, fault: Fault) -> None:
        target = self._target(fault)
        for end in self._sockets.connections():
            if end.peer and (end.machine is target) != (end.peer.machine is target):
                self._journal.fired(fault.kind)
                end.go_silent()

    def _change(self, fault: Fault, count: int) -> None:
        """Apply a lasting fault with 1, and undo it with -1. Faults of one kind can overlap."""
        if fault.kind in ("partition", "stall"):
            self._sockets.network.add_cuts(fault.cuts, count)
        elif fault.kind == "uneven-links":
            self._sockets.network.uneven_faults += count
        elif fault.kind in ("block-udp", "block-tcp"):
            self._sockets.network.add_block(fault.kind, self._target(fault), count)
        elif fault.kind == "slow-link":
            self._sockets.network.throttles[self._target(fault), fault.amount] += count
        elif fault.kind == "new-ip":
            self._journal.fired(fault.kind)
            self._sockets.network.new_ips[self._target(fault)] += count
            self._silence_connections(fault)
        else:
            self._change_machine(self._target(fault), fault, count)

    def _change_machine(self, machine: Machine, fault: Fault, count: int) -> None:
        match fault.kind:
            case "crash":
                self._crashes[machine] += count
                if self._crashes[machine]:
                    machine.crash()
                else:
                    self._boot(machine)
            case "pause":
                machine.pauses += count
            case "clock-pause":
                self._journal.fired(fault.kind)
                machine.clock.add_pauses(count)
            case "clock-drift":
                self._journal.fired(fault.kind)
                machine.clock.add_drift(count * fault.amount)
            case "late-timers" if count > 0:
                machine.lateness.append(fault.amount)
            case "late-timers":
                machine.lateness.remove(fault.amount)
            case _:
                raise NotImplementedError(fault.text)
        if not machine.pauses:
            machine.wake()
