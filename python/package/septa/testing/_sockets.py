"""Non-blocking sockets in memory, with the calls that asyncio and `Node` make."""

import errno
import itertools
import os
import re
import socket
import zlib
from collections import deque
from collections.abc import Iterable
from functools import partial
from typing import Self

from ._hosts import Life, Machine, caller
from ._network import Network, Pipe
from ._scheduler import SECOND

# The port of `Context.address`. It leads to the host's node, on whichever port that listens.
NODE_PORT = 4001
EPHEMERAL_PORTS = range(32768, 61000)
# Above every real descriptor.
FIRST_DESCRIPTOR = 1 << 30
# Bytes of one direction that are in flight or unread. Further writes wait.
CAPACITY = 256 * 1024
# Bytes of a TCP segment. A write arrives as a whole, so a longer one would make a slow link silent.
SEGMENT = 1448
# Unread datagrams of a socket. Further ones are lost.
MAX_DATAGRAMS = 1024
# Connections that a listener has not accepted. Further ones are refused.
MAX_BACKLOG = 1024

Address = tuple[str, int]


def _error(code: int) -> OSError:
    return OSError(code, os.strerror(code))


class Sockets:
    """The open sockets of a run."""

    def __init__(self, network: Network) -> None:
        self.network = network
        self.by_descriptor: dict[int, Socket] = {}
        self.listeners: dict[tuple[int, Address], Socket] = {}
        self.served: set[tuple[int, Address]] = set()
        """The keys that `listeners` has ever had."""
        self.descriptors = itertools.count(FIRST_DESCRIPTOR)
        self.ports = itertools.cycle(EPHEMERAL_PORTS)

    def create(self, family: int, type: int, proto: int = 0) -> Socket:  # noqa: A002 - as in socket.socket
        return (Tcp if type == socket.SOCK_STREAM else Udp)(self, caller(), family)

    def listener(self, machine: Machine, address: Address) -> Socket | None:
        ip, port = address
        if port == NODE_PORT and (Tcp.type, address) not in self.listeners and machine.life and machine.life.node:
            found = re.search(r"([^/]+)/tcp/(\d+)/p2p/", " ".join(machine.life.node.addresses))
            if found:
                ip, port = found[1], int(found[2])
        return self.listeners.get((Tcp.type, (ip, port)))

    def connections(self) -> list[Tcp]:
        return [it for it in self.by_descriptor.values() if isinstance(it, Tcp) and it.peer]


class Socket:
    type: int
    proto = 0

    def __init__(self, sockets: Sockets, life: Life, family: int) -> None:
        self.family = family
        self.machine = life.machine
        self._sockets = sockets
        self._network = sockets.network
        self._life = life
        self._local = (self.machine.ips[family], next(sockets.ports))
        self._remote: Address | None = None
        self._errno = 0
        self._descriptor = next(sockets.descriptors)
        sockets.by_descriptor[self._descriptor] = self
        life.on_crash[self] = self.abort

    def is_readable(self) -> bool:
        raise NotImplementedError

    def is_writable(self) -> bool:
        return True

    def fileno(self) -> int:
        return self._descriptor

    def bind(self, address: Address) -> None:
        """Bind the machine's own IP address, even for loopback, so that other hosts can dial `Node.addresses`."""
        if self._network.find(self._life, address[0]) is not self.machine:
            raise _error(errno.EADDRNOTAVAIL)
        self._local = (self._local[0], address[1] or self._local[1])

    def getsockname(self) -> Address:
        return self._local

    def getpeername(self) -> Address:
        if not self._remote:
            raise _error(errno.ENOTCONN)
        return self._remote

    def getsockopt(self, level: int, option: int) -> int:
        return self._errno if (level, option) == (socket.SOL_SOCKET, socket.SO_ERROR) else 0

    def setsockopt(self, *_: object) -> None:
        pass

    def dup(self) -> Self:
        raise _error(errno.ENOTSUP)

    def setblocking(self, _: bool) -> None:
        pass

    def gettimeout(self) -> float:
        return 0

    def listen(self, backlog: int = 0) -> None:
        if self._sockets.listeners.setdefault((self.type, self._local), self) is not self:
            raise _error(errno.EADDRINUSE)
        self._sockets.served.add((self.type, self._local))

    def close(self) -> None:
        if self._sockets.listeners.get((self.type, self._local)) is self:
            del self._sockets.listeners[self.type, self._local]
        self._sockets.by_descriptor.pop(self._descriptor, None)
        self._life.on_crash.pop(self, None)
        self._descriptor = -1

    def abort(self) -> None:
        self.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def _is_closed(self) -> bool:
        return self._descriptor < 0

    def _route(self, address: Address) -> tuple[Machine, Address]:
        receiver = self._network.find(self._life, address[0])
        _, ip = self._network.resolve(self._life, address[0], self.family)
        return receiver, (ip, address[1])

    def _source(self, receiver: Machine) -> Address:
        return self._network.visible_ip(self.machine, receiver, self.family), self._local[1]

    def _destination(self, receiver: Machine, address: Address) -> Address | None:
        """Return the address at which a packet arrives, or None if the receiver does not currently have that IP."""
        if address[0] != self._network.visible_ip(receiver, self.machine, self.family):
            return None
        return receiver.ips[self.family], address[1]

    def _wake_loop(self) -> None:
        self._life.threads[0].wake()

    def _record(self, receiver: Machine, data: bytes) -> None:
        text = f"sends {len(data)} bytes to {receiver.name}, checksum {zlib.crc32(data):08x}"
        self.machine.journal.event(self.machine.name, text)
        self._life.count_traffic()


class Tcp(Socket):
    type = socket.SOCK_STREAM
    _pipe: Pipe

    def __init__(self, sockets: Sockets, life: Life, family: int) -> None:
        super().__init__(sockets, life, family)
        self.peer: Tcp | None = None
        # The number of bytes that this end can still send before a fault resets the connection.
        self.reset_after: int | None = None
        self._backlog: deque[Tcp] = deque()
        self._input = bytearray()
        self._has_input_ended = False
        self._unread_by_peer = 0

    def is_readable(self) -> bool:
        return bool(self._input or self._has_input_ended or self._errno or self._backlog)

    def is_writable(self) -> bool:
        return bool(self._errno or (self._remote and self._unread_by_peer < CAPACITY))

    def connect(self, address: Address) -> None:
        receiver, address = self._route(address)
        self._pipe = Pipe(self._network, self.machine, receiver)
        self._pipe.send(partial(self._answer_dial, address))
        raise _error(errno.EINPROGRESS)

    def accept(self) -> tuple[Tcp, Address]:
        if not self._backlog:
            raise _error(errno.EAGAIN)
        accepted = self._backlog.popleft()
        return accepted, accepted.getpeername()

    def send(self, data: bytes) -> int:
        if self._errno or not self.peer or not self.is_writable():
            raise _error(self._errno or errno.EAGAIN)
        data = bytes(data[: CAPACITY - self._unread_by_peer])
        is_slow = self._network.sending_time(self.machine, self._pipe.receiver, len(data)) > 0
        if is_slow:
            data = data[:SEGMENT]
        self._unread_by_peer += len(data)
        self._pipe.send(partial(self._deliver, data), len(data) if is_slow else 0)
        self._record(self._pipe.receiver, data)
        return len(data)

    def sendmsg(self, buffers: Iterable[bytes]) -> int:
        return self.send(b"".join(buffer[:CAPACITY] for buffer in buffers))

    def recv(self, size: int) -> bytes:
        if not self._input or not self.peer:
            if self._has_input_ended:
                return b""
            raise _error(self._errno or errno.EAGAIN)
        data = bytes(self._input[:size])
        del self._input[:size]
        if not self.peer.is_writable():
            self.peer._wake_loop()
        self.peer._unread_by_peer -= len(data)
        self._life.count_traffic()
        return data

    def recv_into(self, buffer: memoryview) -> int:
        data = self.recv(len(buffer))
        buffer[: len(data)] = data
        return len(data)

    def shutdown(self, how: int) -> None:
        if self.peer:
            self._pipe.send(self.peer._end_input)

    def close(self) -> None:
        if self._input:
            self._send_reset()
        else:
            self.shutdown(socket.SHUT_WR)
        while self._backlog:
            self._backlog.popleft().abort()
        super().close()

    def abort(self) -> None:
        self._send_reset()
        self.close()

    def reset(self) -> None:
        """Break both ends at once. The bytes in flight are lost."""
        if self.peer and not self._errno:
            self.machine.journal.fired("reset")
            self.machine.journal.log("*", f"a connection of {self.machine.name} and {self.peer.machine.name} is reset")
            self._fail(errno.ECONNRESET)
            self.peer._fail(errno.ECONNRESET)

    def go_silent(self) -> None:
        """Lose everything that this end sends, as when a router has forgotten the connection."""
        self._pipe.is_silent = True

    def _answer_dial(self, address: Address) -> None:
        if self._is_closed:
            return
        receiver = self._pipe.receiver
        destination = self._destination(receiver, address)
        if not destination:
            # TCP repeats a request that is lost.
            self.machine.scheduler.after(SECOND, partial(self._pipe.send, partial(self._answer_dial, address)))
            return

        back = Pipe(self._network, receiver, self.machine)
        listener = self._sockets.listener(receiver, destination)
        if not isinstance(listener, Tcp) or len(listener._backlog) >= MAX_BACKLOG:
            if receiver is self.machine and not listener and (self.type, destination) not in self._sockets.served:
                text = f"'{receiver.name}' dialed its own port {address[1]} in vain; no real service can be reached"
                receiver.journal.warn("loopback", text)
            back.send(partial(self._fail, errno.ECONNREFUSED))
            return

        accepted = self.peer = Tcp(self._sockets, listener._life, self.family)
        accepted.peer = self
        accepted._pipe = back
        accepted._local = listener._local
        accepted._establish(self._source(receiver))
        listener._backlog.append(accepted)
        back.send(partial(self._establish, address))

    def _establish(self, remote: Address) -> None:
        self._remote = remote
        self._wake_loop()

    def _deliver(self, data: bytes) -> None:
        assert self.peer
        if self.reset_after is not None:
            data = data[: self.reset_after]
            self.reset_after -= len(data)
        if self.peer._is_closed:
            self.peer._send_reset()
        elif not self.peer._errno:
            self.peer._input += data
            self.peer._wake_loop()
        if self.reset_after == 0:
            self.reset()

    def _end_input(self) -> None:
        if not self._errno:
            self._has_input_ended = True
            self._wake_loop()

    def _send_reset(self) -> None:
        if self.peer:
            self._pipe.send(partial(self.peer._fail, errno.ECONNRESET))

    def _fail(self, code: int) -> None:
        self._errno = code
        self._wake_loop()


class Udp(Socket):
    type = socket.SOCK_DGRAM

    def __init__(self, sockets: Sockets, life: Life, family: int) -> None:
        super().__init__(sockets, life, family)
        self._input: deque[tuple[bytes, Address]] = deque()

    def is_readable(self) -> bool:
        return bool(self._input)

    def bind(self, address: Address) -> None:
        super().bind(address)
        self.listen()

    def connect(self, address: Address) -> None:
        _, self._remote = self._route(address)

    def send(self, data: bytes) -> int:
        return self.sendto(data, self.getpeername())

    def sendto(self, data: bytes, address: Address) -> int:
        self.listen()
        receiver, address = self._route(address)
        queued = self._network.queue_datagram(self.machine, receiver, len(data))
        if queued is not None:
            arrival = self._network.arrival(self.machine, receiver) + queued
            self.machine.scheduler.at(arrival, partial(self._deliver, bytes(data), receiver, address))
        self._record(receiver, data)
        return len(data)

    def recvfrom(self, size: int) -> tuple[bytes, Address]:
        if not self._input:
            raise _error(errno.EAGAIN)
        data, sender = self._input.popleft()
        self._life.count_traffic()
        return data[:size], sender

    def _deliver(self, data: bytes, receiver: Machine, address: Address) -> None:
        destination = self._destination(receiver, address)
        if not destination or self._network.stops(self.machine, receiver, "block-udp"):
            return
        target = self._sockets.listeners.get((self.type, destination))
        if isinstance(target, Udp) and len(target._input) < MAX_DATAGRAMS:
            target._input.append((data, self._source(receiver)))
            target._wake_loop()
