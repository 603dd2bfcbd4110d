"""The links between machines: addresses, delays and partitions."""

import socket
from collections import Counter, deque
from collections.abc import Callable
from ipaddress import ip_address
from random import Random

from .._native import Plan
from ._hosts import Life, Machine
from ._scheduler import MILLISECOND, SECOND

# Hosts that answer each other without any delay would stop the clock.
MIN_LATENCY = MILLISECOND
# Dials wait this long at the start, so that every program can first listen and register its protocols.
STARTUP = 100 * MILLISECOND
# The distance from a machine's own address to the one at which others see it during the fault `new-ip`.
NEW_IP_OFFSET = 20 << 16
# Bytes of datagrams that a slow link queues. Further ones are lost.
SLOW_LINK_QUEUE = 16 * 1024


class Network:
    def __init__(self, plan: Plan, machines: list[Machine]) -> None:
        self.uneven_faults = 0
        self.held: list[Pipe] = []
        # The number of active faults that replace a machine's IP, as a router would, or that limit it to a bandwidth.
        self.new_ips: Counter[Machine] = Counter()
        self.throttles: Counter[tuple[Machine, int]] = Counter()
        self._blocks: Counter[tuple[str, Machine]] = Counter()
        # When each slow direction has sent its datagrams.
        self._free_at: dict[tuple[Machine, Machine], int] = {}
        self._plan = plan
        self._by_name = {name: machine for machine in machines for name in (machine.name, *machine.ips.values())}
        self._by_name |= {new_ip(ip): machine for machine in machines for ip in machine.ips.values()}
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
        ip = self.find(life, name).ips[family]
        return family, new_ip(ip) if name == new_ip(ip) else ip

    def visible_ip(self, machine: Machine, viewer: Machine, family: int) -> str:
        """Return the address at which `viewer` currently sees and reaches a machine."""
        ip = machine.ips[family]
        return new_ip(ip) if self.new_ips[machine] and viewer is not machine else ip

    def sending_time(self, sender: Machine, receiver: Machine, size: int) -> int:
        """Return the time that a slow link takes for `size` bytes, and count that as an effect. Otherwise return 0."""
        bandwidths = [bandwidth for machine, bandwidth in self.throttles.elements() if machine in (sender, receiver)]
        if not bandwidths or not size or sender is receiver:
            return 0
        sender.journal.fired("slow-link")
        return size * SECOND // min(bandwidths)

    def queue_datagram(self, sender: Machine, receiver: Machine, size: int) -> int | None:
        """Return the time until a datagram has left, or None if the queue of a slow link is full."""
        takes = self.sending_time(sender, receiver, size)
        if not takes:
            return 0

        now = sender.scheduler.now
        waits = max(self._free_at.get((sender, receiver), now) - now, 0)
        if waits > takes * SLOW_LINK_QUEUE // size:
            return None
        self._free_at[sender, receiver] = now + waits + takes
        return waits + takes

    def arrival(self, sender: Machine, receiver: Machine) -> int:
        """Draw the time at which a packet arrives that is sent now."""
        delay = 0
        if sender is not receiver:
            delay = self._plan.latency
            if self.uneven_faults:
                delay = delay * self._unevenness[sender, receiver] // 64**2
            delay += self._rng.randint(0, self._plan.jitter)
        return max(sender.scheduler.now, STARTUP) + max(delay, MIN_LATENCY)

    def stops(self, sender: Machine, receiver: Machine, block: str) -> bool:
        """Return whether a partition or a fault of the kind `block` stops a packet, and count that as an effect."""
        if sender is not receiver and (self._blocks[block, sender] or self._blocks[block, receiver]):
            sender.journal.fired(block)
            return True

        is_cut = self._cuts[sender.number, receiver.number] > 0
        if is_cut:
            sender.journal.fired("partition")
        return is_cut

    def add_cuts(self, directions: list[tuple[int, int]], count: int) -> None:
        """Cut these directions, or with -1 end a cut."""
        for direction in directions:
            self._cuts[direction] += count
        self._retry_held()

    def add_block(self, kind: str, machine: Machine, count: int) -> None:
        """Block a transport of a machine, or with -1 end a block."""
        self._blocks[kind, machine] += count
        self._retry_held()

    def _retry_held(self) -> None:
        held, self.held = self.held, []
        for pipe in held:
            pipe.deliver()


class Pipe:
    """One direction of a connection. It keeps the order of packets, and holds them during a partition."""

    def __init__(self, network: Network, sender: Machine, receiver: Machine) -> None:
        self.receiver = receiver
        self.is_silent = False
        self._sender = sender
        self._network = network
        self._packets: deque[tuple[int, int, Callable[[], None]]] = deque()

    def send(self, arrive: Callable[[], None], size: int = 0) -> None:
        arrival = self._network.arrival(self._sender, self.receiver)
        self._packets.append((arrival, size, arrive))
        if len(self._packets) == 1:
            self._schedule_next()

    def deliver(self) -> None:
        if self.is_silent:
            return
        if self._network.stops(self._sender, self.receiver, "block-tcp"):
            self._network.held.append(self)
            return
        _, _, arrive = self._packets.popleft()
        if self._packets:
            self._schedule_next()
        arrive()

    def _schedule_next(self) -> None:
        scheduler = self._sender.scheduler
        arrival, size, _ = self._packets[0]
        if takes := self._network.sending_time(self._sender, self.receiver, size):
            arrival = max(arrival, scheduler.now) + takes
        scheduler.at(arrival, self.deliver)


def new_ip(ip: str) -> str:
    return str(ip_address(ip) + NEW_IP_OFFSET)


def is_local(name: str) -> bool:
    try:
        ip = ip_address(name)
    except ValueError:
        return name == "localhost"
    return ip.is_loopback or ip.is_unspecified
