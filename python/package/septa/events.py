"""The results of `Host.poll`. A `Node` passes those of `PeerEvent` to its `on_event`."""

from dataclasses import dataclass, field

from .errors import Error


class Event:
    """The base of all events. Ignore those that you do not know."""

    __slots__ = ()


@dataclass(slots=True)
class Connect(Event):
    """Connect `socket` by TCP. Answer with `Host.connected` or `Host.failed`."""

    socket: int
    ip: str
    port: int


@dataclass(slots=True)
class Resolve(Event):
    """Look up a DNS name. Answer with `Host.resolved`."""

    lookup: int
    name: str


@dataclass(slots=True)
class Send(Event):
    """Write `data` to `socket`. Answer with `Host.sent`."""

    socket: int
    data: bytes


@dataclass(slots=True)
class Shutdown(Event):
    """Call shutdown(SHUT_WR) on `socket`, and continue to read."""

    socket: int


@dataclass(slots=True)
class Close(Event):
    """Close `socket`, connected or not. Comes once for each socket."""

    socket: int


@dataclass(slots=True)
class Multicast(Event):
    """Send `data` to the mDNS group on `interface`. Pass the packets that arrive there to `Host.multicast_recv`."""

    interface: str
    data: bytes


@dataclass(slots=True)
class SendUdp(Event):
    """Send `data` as one datagram from the UDP `socket` of `Host.udp_socket`. Ignore an error."""

    socket: int
    ip: str
    port: int
    data: bytes


@dataclass(slots=True)
class Stopped(Event):
    """`Host.shutdown` is complete. The last event."""


@dataclass(slots=True)
class Opened(Event):
    """A connection to `peer` at `address` is open. `dialed` is true if this node began it."""

    socket: int
    peer: str
    address: str
    dialed: bool


@dataclass(slots=True)
class Closed(Event):
    """A connection has ended. If it was never open, its handshake failed, and the peer may be unknown."""

    socket: int
    peer: str | None
    was_open: bool
    reason: str


@dataclass(slots=True)
class DialFailed(Event):
    """No address of `peer` worked. `reason` has the cause for each."""

    peer: str
    will_retry: bool
    reason: str


@dataclass(slots=True)
class Denied(Event):
    """A ban or a limit has turned a connection away. `reason` begins with its address."""

    peer: str | None
    reason: str


@dataclass(slots=True)
class Identified(Event):
    """A peer has described itself. These are its claims, which nothing proves; missing ones are empty."""

    socket: int
    peer: str
    agent: str
    protocol_version: str
    observed_address: str
    listen_addresses: list[str]
    protocols: list[str]


@dataclass(slots=True)
class OpenUnblocked(Event):
    """`Host.open` or `Host.ping` was blocked for `peer` and may succeed now."""

    peer: str


@dataclass(slots=True)
class Pong(Event):
    """`peer` has answered a ping after `seconds`."""

    peer: str
    seconds: float


@dataclass(slots=True)
class PingFailed(Event):
    """`peer` has not answered a ping."""

    peer: str
    error: Error


@dataclass(slots=True)
class Accepted(Event):
    """`peer` has opened a stream. End it with `Host.close`."""

    stream: int
    peer: str
    protocol: str


@dataclass(slots=True)
class Negotiated(Event):
    """The peer has agreed on the protocol of `Host.open`. There is no need to wait for this."""

    stream: int


@dataclass(slots=True)
class Refused(Event):
    """The peer has not agreed on the protocol of `Host.open`. Call `Host.close`."""

    stream: int
    error: Error


@dataclass(slots=True)
class Readable(Event):
    """`Host.read` has data, the end or an error. Comes once at first, and once after each None."""

    stream: int


@dataclass(slots=True)
class Writable(Event):
    """`Host.write` had returned 0. Now it takes data or fails."""

    stream: int


@dataclass(slots=True)
class Receivable(Event):
    """`Host.receive` has a result. Comes once at first, and once after each None."""

    handle: int


@dataclass(slots=True)
class Sendable(Event):
    """`Host.send` was blocked for `peer`, or `Host.publish` or `Host.subscribers` for a topic. Try again."""

    handle: int
    peer: str | None


@dataclass(slots=True)
class Dropped(Event):
    """Data for `peer` may not have arrived, or data of a topic or a stream was dropped unread.

    If `is_queued`, nothing is lost yet: the messages wait until the cause has ended, such as a channel that the peer
    has not opened. `messages` is their number, or 0 if they were not counted. `handle` is 0 for the bytes of streams,
    and for published messages that have not left. `protocol` is None unless the report is about a single one.
    A topic can have lost more messages that were in transit. Rust calls this event `Undelivered`.
    """

    handle: int
    peer: str | None
    reason: str
    messages: int = 0
    is_queued: bool = False
    protocol: str | None = field(default=None, repr=False, compare=False)


@dataclass(slots=True)
class Cancelled(Event):
    """The peer no longer waits for the response to its request. You must still answer or close it."""

    request: int


@dataclass(slots=True)
class Reserved(Event):
    """The result of `Host.relay_addresses` has changed."""


@dataclass(slots=True)
class Failing(Event):
    """A relay, mDNS, the bootstrap addresses or the way to a peer do not work. The node keeps trying.

    It also tells that a peer has moved its topics to another process with this node's key.
    """

    part: str
    reason: str


@dataclass(slots=True)
class Recovered(Event):
    """A part that was failing works again."""

    part: str


PeerEvent = Opened | Closed | DialFailed | Denied | Identified | Dropped | Failing | Recovered
