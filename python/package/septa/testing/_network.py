"""The links between machines: addresses, delays and partitions."""

import socket
from collections import Counter, deque
from collections.abc import Callable
from ipaddress import ip_address
from random import Random

from .._native import Plan
from ._hosts import Life, Machine
from ._scheduler import MILLISECOND

# Hosts that answer each other without any delay would stop the clock.
MIN_LATENCY = MILLISECOND
# Dials wait this long at the start, so that every program can first listen and register its protocols.
STARTUP = 100 * MILLISECOND


class Network:
    def __init__(self, plan: Plan, machines: list[Machine]) -> None:
        self.uneven_faults = 0
        self.held: list[Pipe] = []
        self._plan = plan
        self._by_name = {name: machine for machine in machines for name in (machine.name, *machine.ips.values())}
        self._cuts: Counter[tuple[int, int]] = Counter()
        self._rng = Random(f"{plan.seed} network")
        self._unevenness = {(one, other): self._rng.randint(8, 64) ** 2 for one in machines for other in machines}

    def find(self, life: Life, name: str | None) -> Machine:
        """Return the machine with a name or an IP address. Any other address fails the run."""
        if name in self._by_name:
            return self._by_name[name]
        if name and not is_local(name):
            life.refuse(f"needs a real socket for {name!r}", "only the names and addresses of the test are simulated")
        return life.machine

    def resolve(self, life: Life, name: str | None, family: int) -> tuple[int, str]:
        """Return the family and the IP address of a name."""
        family = family or (socket.AF_INET6 if name and ":" in name else socket.AF_INET)
        return family, self.find(life, name).ips[family]

    def arrival(self, sender: Machine, receiver: Machine) -> int:
        """Draw the time at which a packet arrives that is sent now."""
        delay = 0
        if sender is not receiver:
            delay = self._plan.latency
            if self.uneven_faults:
                delay = delay * self._unevenness[sender, receiver] // 64**2
            delay += self._rng.randint(0, self._plan.jitter)
        return max(sender.scheduler.now, STARTUP) + max(delay, MIN_LATENCY)

    def stops(self, sender: Machine, receiver: Machine) -> bool:
        """Return whether a partition stops a packet, and count that as an effect."""
        is_cut = self._cuts[sender.number, receiver.number] > 0
        if is_cut:
            sender.journal.fired("partition")
        return is_cut

    def add_cuts(self, directions: list[tuple[int, int]], count: int) -> None:
        """Cut these directions, or with -1 end a cut."""
        for direction in directions:
            self._cuts[direction] += count
        held, self.held = self.held, []
        for pipe in held:
            pipe.deliver()


class Pipe:
    """One direction of a connection. It keeps the order of packets, and holds them during a partition."""

    def __init__(self, network: Network, sender: Machine, receiver: Machine) -> None:
        self.receiver = receiver
        self._sender = sender
        self._network = network
        self._packets: deque[tuple[int, Callable[[], None]]] = deque()

    def send(self, arrive: Callable[[], None]) -> None:
        arrival = self._network.arrival(self._sender, self.receiver)
        self._packets.append((arrival, arrive))
        if len(self._packets) == 1:
            self._sender.scheduler.at(arrival, self.deliver)

    def deliver(self) -> None:
        if self._network.stops(self._sender, self.receiver):
            self._network.held.append(self)
            return
        _, arrive = self._packets.popleft()
        if self._packets:
            self._sender.scheduler.at(self._packets[0][0], self.deliver)
        arrive()


def is_local(name: str) -> bool:
    try:
        ip = ip_address(name)
    except ValueError:
        return name == "localhost"
    return ip.is_loopback or ip.is_unspecified
