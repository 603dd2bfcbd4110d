"""The node for asyncio."""

import asyncio
import inspect
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from contextvars import copy_context
from typing import Self
from weakref import WeakSet

from . import _simulated, events
from ._addresses import QUIC, dialable, multiaddr, split_listen
from ._channel import Channel
from ._congestion import Congestion
from ._dht import Dht
from ._driver import Driver
from ._handlers import MAX_HANDLERS, Handler, Handlers, log, running_handler
from ._interfaces import InterfaceWatch
from ._listener import Listener
from ._mailboxes import Mailboxes
from ._multicast import Multicast
from ._named import Named
from ._native import Host, peer_id_of
from ._peers import News, Peers
from ._requests import Requests
from ._shutdown import Shutdown, is_cancellation_repeated, is_handling_cancellation
from ._sockets import Socket, check_server, share_port
from ._stream import Stream
from ._topic import Topic
from ._unclosed import UnclosedWarning
from .errors import ClosedError, ConnectionLostError, DialError, Error, ShutdownError

# Seconds. A peer need not answer identify at all.
IDENTIFY_TIMEOUT = 30
# Seconds for the shutdown at the end of `async with`.
CLOSE_TIMEOUT = 30
# After a cancellation, a node ends within this time plus `drain_timeout_ms`, which makes 3 seconds by default.
CANCEL_TIMEOUT_MS, DEFAULT_DRAIN_TIMEOUT_MS = 2000, 1000
# The part of that time that is left for reporting the losses and closing the sockets.
CLEANUP_MS = 200


class Node:
    """A libp2p node for asyncio. It runs inside `async with`, and belongs to that event loop and process.

    A `peer` is an address such as "/ip4/192.0.2.1/tcp/4001/p2p/12D3KooW...", also with ip6 or dns, or with
    "/udp/4001/quic-v1" for QUIC or "/tcp/4001/ws" for a WebSocket. For a peer that is connected or was dialed before,
    its id is enough. Every coroutine can be cancelled.

    Args:
        key: The private key, from `load_or_create_key` or `Node.key`. Default: a new one.
        listen: (host, port), a text such as "4001", "quic://0.0.0.0:4001", "ws://*:4001" or a multiaddr, a list of
            texts, or None to only dial. Without a transport, it means TCP. Default: a free TCP port on loopback.
        serve: A handler for each protocol; see `Node.serve`. Default: only ping and identify.
        announce: The addresses that peers are told, without "/p2p/...". Default: those of `listen`.
        relays: The addresses of relays through which peers can reach this node. Default: none.
        bootstrap: Addresses to dial while the node has few connections. Default: none.
        mdns: Whether to find peers on the local network. To be found, listen on "0.0.0.0". Default: False.
        allowed_origins: The sites whose web pages can open a WebSocket, or `"*"`. Default: pages from loopback, and
            pages from the IP address that they have dialed.
        trusted_proxies: The IPs or networks whose X-Forwarded-For names the client of a WebSocket. Default: none.
        on_event: A plain function that is called with each `events.PeerEvent`. It takes over the losses that
            come before the shutdown, which then does not raise for them. Default: events are only logged.
        max_handlers: The most handlers that run at once. Further streams are reset. Default: 16384.
        congestion: "bbr", which fills a line that loses packets, or "cubic". Default: Cubic; over TCP, the system's.
        swarm_key: The content of the swarm.key of a private network. It turns QUIC off. Default: none.
        noise_protocol: The name of Noise. Any other turns TLS and QUIC off. Default: "/noise".
        protocol_version: The protocol version that identify reports. Default: "ipfs/0.1.0".
        settings: Limits and timeouts, such as max_streams=384; see `Host`.

    """

    def __init__(
        self,
        *,
        key: bytes | None = None,
        listen: str | tuple[str, int] | list[str] | None = ("127.0.0.1", 0),
        serve: Mapping[str, Handler] | None = None,
        announce: Sequence[str] | None = None,
        relays: Sequence[str] | None = None,
        bootstrap: Sequence[str] | None = None,
        mdns: bool = False,
        allowed_origins: Sequence[str] = (),
        trusted_proxies: Sequence[str] = (),
        on_event: Callable[[events.PeerEvent], object] | None = None,
        max_handlers: int = MAX_HANDLERS,
        congestion: str | None = None,
        swarm_key: bytes | None = None,
        noise_protocol: str | None = None,
        protocol_version: str | None = None,
        **settings: int,
    ) -> None:
        if on_event is not None and (not callable(on_event) or inspect.iscoroutinefunction(on_event)):
            raise TypeError("on_event must be a plain function; it can create a task")
        if _simulated.key_of_node:
            key = _simulated.key_of_node(self, key)
        self._host = Host(
            key=key,
            clock=None,
            relays=relays,
            bootstrap=bootstrap,
            mdns=mdns,
            congestion=congestion,
            swarm_key=swarm_key,
            noise_protocol=noise_protocol,
            protocol_version=protocol_version,
            **settings,
        )
        self._host._set_takes_reports(on_event is not None)
        self._congestion = Congestion(congestion) if congestion else None
        self._has_relays, self._has_mdns = relays is not None, mdns
        self._multicast: Multicast | None = None
        self._interfaces: InterfaceWatch | None = None
        self._peers = Peers()
        self._mailboxes = Mailboxes(self._host, self._peers, self._command, self._connect)
        self._named = Named(self._host, self._mailboxes)
        self._listen, self._listen_quic = split_listen(listen)
        self._announced = announce
        self._websocket = allowed_origins, trusted_proxies
        self._on_event = on_event
        self._handlers = Handlers(max_handlers)
        self._streams: WeakSet[Stream] = WeakSet()
        self._addresses: list[str] = []
        self._driver: Driver | None = None
        self._servers: list[Listener] = []
        self._pid = os.getpid()
        # Otherwise handlers would inherit the variables of the task that happened to dial.
        self._context = copy_context()
        drain_timeout_ms = settings.get("drain_timeout_ms", DEFAULT_DRAIN_TIMEOUT_MS)
        self._cancel_timeout = (CANCEL_TIMEOUT_MS + drain_timeout_ms - CLEANUP_MS) / 1000
        self._exception_at_start: BaseException | None = None
        self._unclosed_warning: UnclosedWarning | None = None
        self._shutdown: Shutdown | None = None
        self._tasks_told_of_losses: WeakSet[asyncio.Task[object]] = WeakSet()
        self._has_shutdown_raised = False
        # Whether calls fail: once the host has stopped, or after a cancellation.
        self._closing = False
        self._shutting_down = asyncio.Event()
        self._stopped = asyncio.Event()
        for protocol, handler in (serve or {}).items():
            self.serve(protocol, handler)

    @property
    def peer_id(self) -> str:
        """The name by which peers know this node. It follows from the key."""
        return self._host.peer_id

    @property
    def key(self) -> bytes:
        """The private key. Keep it secret; `Node(key=...)` has the same id again."""
        return self._host.key

    @property
    def addresses(self) -> list[str]:
        """The addresses that reach this node, with its id. Loopback stands for 0.0.0.0 and ::."""
        return [f"{address}/p2p/{self.peer_id}" for address in self._addresses]

    @property
    def peers(self) -> frozenset[str]:
        """The ids of the connected peers."""
        return frozenset(self._peers.connections)

    def serve(self, protocol: str, handler: Handler, *, with_cancellation: bool = False) -> None:
        """Run `await handler(stream)` in a new task for each stream that a peer opens for `protocol`.

        The stream is closed when the handler returns. An exception resets it and goes to the loop's exception handler,
        which prints it. Those that any peer can cause are only logged: StreamResetError, ConnectionLostError, and
        asyncio's IncompleteReadError and LimitOverrunError.

        With `with_cancellation`, the task is cancelled when its caller is gone; see `Stream.cancelled`. Use it for
        subscriptions and long polls, but not for uploads whose sender leaves without waiting for a response.
        """
        if not callable(handler):
            raise TypeError(f"the handler of {protocol!r} must be an async function that takes a stream")
        self._host.serve(protocol)
        self._handlers.by_protocol[protocol] = handler
        self._handlers.with_cancellation.discard(protocol)
        if with_cancellation:
            self._handlers.with_cancellation.add(protocol)
        if self._driver:
            self._driver.poll_soon()

    def channel(self, name: str) -> Channel:
        """Return the channel `name`. The first call opens it, and it lasts as long as the node."""
        self._prepare()
        return self._named.channel(name)

    def subscribe(self, name: str) -> Topic:
        """Return the topic `name`. The first call joins it, until `Topic.close`.

        From then on, the node asks its peers for further peers, and dials those while it has few.
        """
        self._prepare()
        return self._named.topic(name)

    def requests(self, name: str) -> Requests:
        """Return the object that sends and serves the requests called `name`. It lasts as long as the node."""
        self._prepare()
        return self._named.requests(name)

    def dht(self, network: str, *, client: bool = False, store_values: bool = True) -> Dht:
        """Return a Kademlia network, which the first call joins through any server that the node connects to.

        Args:
            network: A name such as "office", or a protocol that ends in a version, such as "/kameo/registry/1.0.0".
            client: Whether the node only sends requests, as a short-lived one should. In "ipfs" it always does.
            store_values: Whether a server stores any value of any peer, up to 32 MiB in all. If not, it stores none.

        """
        self._prepare()
        return self._named.dht(network, client=client, store_values=store_values)

    async def relay_addresses(self) -> list[str]:
        """Wait for a relay, and return the addresses that reach this node through it. Raise Error if none works."""
        return await self._mailboxes.retry(events.Reserved, Host.relay_addresses)

    async def connect(self, peer: str) -> str:
        """Dial a peer unless it is connected, and return its id. Raise DialError with the cause.

        Through a relay that limits its circuits, this returns once a hole is punched.
        """
        with self._mailboxes.calls:
            await self._mailboxes.pace()
            return await self._connect(peer)

    async def open(self, peer: str, protocol: str, *, wait_for_ready: bool | None = None) -> Stream:
        """Connect to a peer and open a stream. While the connection has `max_streams`, calls wait their turn.

        Return once the peer has agreed; raise StreamRefusedError if it does not serve `protocol`. A peer that is at
        its own limit or is shutting down is asked again for 10 seconds, and then StreamResetError is raised. A peer
        that is kept or has been connected is dialed again for as long. After a call has waited in vain for one that is
        not kept, later calls raise DialError after their own dial, until it connects again. A peer without an address,
        such as a client that does not listen, is not waited for.

        With `wait_for_ready=True`, the call waits for any peer until it is cancelled. With False, it never waits.
        """
        driver = self._running()
        handle = self._command().connect_and_open(peer, protocol)
        if wait_for_ready is not None:
            self._host.set_wait_for_ready(handle, bool(wait_for_ready))
        stream = self._new_stream(handle, peer_id_of(peer), protocol)
        was_connected = self._peers.is_usable(stream.peer)
        try:
            refusal = await driver.negotiated(handle)
            if was_connected and isinstance(refusal, DialError):
                raise ConnectionLostError(f"connection lost: {refusal}")
            if refusal:
                raise refusal
            # Raises if it was the end of the node that woke this task.
            self._running()
        except BaseException:
            stream.reset()
            raise
        stream._is_outbound = True
        stream._opener = running_handler.get()
        return stream

    async def ping(self, peer: str) -> float:
        """Connect to a peer and return the round-trip time in seconds. Raise Error if it does not answer."""
        peer = await self.connect(peer)
        with self._mailboxes.calls:
            while not self._command().ping(peer):
                await self._wait_connected(peer, events.OpenUnblocked)
            event = await self._peers.wait(peer, events.Pong, events.PingFailed)
        if isinstance(event, events.PingFailed):
            raise event.error
        assert isinstance(event, events.Pong)
        return event.seconds

    async def identify(self, peer: str) -> events.Identified:
        """Connect to a peer and return its latest description of itself. Raise Error if none comes in 30 seconds."""
        peer = await self.connect(peer)
        try:
            with self._mailboxes.calls:
                async with asyncio.timeout(IDENTIFY_TIMEOUT):
                    while (identity := self._peers.identity(peer)) is None:
                        await self._wait_connected(peer, events.Identified)
        except TimeoutError:
            raise Error(f"{peer} has not answered identify in {IDENTIFY_TIMEOUT} s") from None
        return identity

    def keep(self, peer: str) -> None:
        """Stay connected to a peer until `disconnect`: dial now, and with growing delays after each failure or loss."""
        self._command().keep(peer)

    def disconnect(self, peer: str) -> None:
        """Close the connections to a peer once their data is delivered or makes no progress, and stop dialing it."""
        self._command().disconnect(peer)
        if (peer_id := peer_id_of(peer)) in self._peers.connections:
            self._peers.leaving.add(peer_id)
        self._fail_dial(peer, "this program has disconnected it")

    def ban(self, peer: str, seconds: float | None = None) -> None:
        """Disconnect a peer and deny it for `seconds`, or until `unban`.

        Its unread messages and data are dropped, and no further handler begins for it.
        """
        self._command().ban(peer, seconds)

        peer_id = peer_id_of(peer)
        self._handlers.cancel_unstarted(peer_id)
        self._named.cancel_unstarted(peer_id)
        for stream in self._streams:
            if stream.peer == peer_id:
                stream._drop_input()

        self._fail_dial(peer, "this program has banned it")

    def unban(self, peer: str) -> None:
        """Lift the ban of a peer, if it has one."""
        self._command().unban(peer)

    def metrics(self) -> str:
        """Return the current metrics in the text format of Prometheus. Call it on the node's loop."""
        return self._command().metrics()

    async def serve_forever(self) -> None:
        """Wait until the node is closed or this task is cancelled."""
        if not self._closing:
            self._running()
        await self._stopped.wait()

    async def shutting_down(self) -> None:
        """Wait until a shutdown has begun. A handler that would run for ever, such as a long poll, should end then."""
        await self._shutting_down.wait()

    async def start(self) -> None:
        """Start the node, as `async with` does. Raise OSError if it cannot listen.

        Call `aclose` before the event loop ends. Otherwise queued data is lost, and a warning is logged.
        """
        if self._driver or self._closing:
            raise RuntimeError("a node starts only once; create another with the same key")
        self._exception_at_start = sys.exception()
        driver = self._driver = Driver(self._host, self._handle)
        driver.sockets.congestion = self._congestion
        self._unclosed_warning = UnclosedWarning(driver)
        self._mailboxes.start(driver)
        try:
            # Before the first await, during which the host can dial.
            quic = [(*end, QUIC) for address in self._listen_quic for end in driver.udp.listen(*address)]
            driver.udp.enable_dials()
            bound: list[tuple[str, int, str]] = []
            for address, transports in self._listen:
                server = await driver.loop.create_server(lambda: Socket(driver.sockets), *address)
                listener = Listener(server, driver.sockets)
                self._servers.append(listener)
                check_server(server, address)
                listener.start()
                ends = [socket.getsockname() for socket in sorted(server.sockets, key=lambda it: it.family)]
                bound += [(end[0], end[1], it) for end in ends for it in transports]
                self._host.websocket([multiaddr(*it) for it in bound], *self._websocket)
                for socket in server.sockets if self._has_relays else ():
                    share_port(socket)
            bound += quic
            listeners, self._addresses = [multiaddr(*it) for it in bound], [dialable(*it) for it in bound]
            self._command().announce(listeners if self._announced is None else self._announced)
            self._interfaces = InterfaceWatch(self._host, driver.poll_soon)
            if self._has_mdns:
                self._multicast = Multicast(self._host, driver.poll_soon)
        except BaseException:
            for listener in self._servers:
                listener.close()
            await self.aclose()
            raise

    async def shutdown_gracefully(self, timeout: float) -> None:  # noqa: ASYNC109 - a cancellation does not stop it
        """Wait for all work, deliver what was sent, and stop the node. After `timeout` seconds, cut off the rest.

        New requests and streams of peers are refused, and their callers try again after the restart. The whole node
        stays usable while a handler, a call of this node or an open stream is left. A stream is open until it is
        closed, or until both sides have ended and all its data is read. Nothing counts as idle, so end whatever would
        wait for ever at `shutting_down`. A relay does not wait for its circuits, and reports each as cut off.

        A handler that still wants to respond calls `begin_shutdown`. One that awaits this call is not waited for: its
        request is refused, and its stream is closed. Of several calls, the earliest deadline counts.

        Raise ShutdownError if work was cut off or data may not have arrived. The node is closed even then. That
        includes an earlier loss of a channel's messages or of a stream of `open`, unless a call has raised for it,
        `take_returned` has returned the messages, or `on_event` has got its `events.Dropped`.
        """
        self.begin_shutdown(timeout)
        if not self._shutdown:
            return

        self._shutdown.add_caller()
        await self._stopped.wait()
        try:
            self._raise_losses()
        except ShutdownError:
            # The exception of a handler is only logged, so the end of `async with` must still raise.
            self._has_shutdown_raised |= not self._shutdown.is_called_by_handler()
            raise

    def begin_shutdown(self, timeout: float) -> None:
        """Begin `shutdown_gracefully` and return at once. Await that call elsewhere for the outcome."""
        if not timeout >= 0:
            raise ValueError("the timeout must be at least 0 seconds")
        if self._driver and not self._driver.sockets.aborted:
            self._begin_shutdown(self._driver).limit(timeout)

    async def aclose(self, timeout: float | None = None) -> None:  # noqa: ASYNC109 - a cancellation does not stop it
        """Give up the streams of `open` and call `shutdown_gracefully`, as the end of `async with` does.

        Unfinished streams are reset, which is a loss if the program has written to them and read nothing since. A
        running handler keeps its streams, and so does a call that waits on a finished stream. `timeout` defaults to
        that of a shutdown that has begun, or else to 30 seconds.

        After a cancellation or Ctrl-C, also during this call, handlers are cancelled and calls fail. Once the handlers
        have ended, the data gets 3 seconds: 2 seconds and `drain_timeout_ms`. To allow more, pass a `timeout` when you
        handle the cancellation. A further cancellation drops the connections at once, unless it is repeated at every
        wait, as anyio's is.

        Raise ShutdownError once in each task, unless `shutdown_gracefully` has raised it. It never replaces another
        exception or a cancellation. Messages that have arrived can still be received afterwards.
        """
        exception = sys.exception()
        await self._close(timeout)
        if exception is None or exception is self._exception_at_start:
            self._raise_new_losses()

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        await self._close(None)
        if kind is None:
            self._raise_new_losses()

    def __repr__(self) -> str:
        return f"<septa.Node {self.peer_id}>"

    def _begin_shutdown(self, driver: Driver) -> Shutdown:
        if os.getpid() != self._pid:
            # Closing would take the sockets out of a selector that the parent shares.
            raise RuntimeError("the node was created before fork(); create a new one in the child")
        if not self._shutdown:
            if not self._closing:
                # Raises in another event loop.
                self._running()
            while self._servers:
                self._servers.pop().close()
            self._shutting_down.set()
            self._shutdown = Shutdown(driver, self._handlers, self._named, self._mailboxes.calls, self._handle)
        return self._shutdown

    async def _close(self, timeout: float | None) -> None:  # noqa: ASYNC109 - that of `aclose`
        if timeout is not None or not self._shutdown:
            self.begin_shutdown(CLOSE_TIMEOUT if timeout is None else timeout)
        if not (self._driver and self._shutdown) or self._stopped.is_set():
            return

        shutdown = self._begin_shutdown(self._driver)
        shutdown.add_caller()
        shutdown.abandon(self._streams)
        loop = self._driver.loop
        is_cancelled = is_handling_cancellation(since=self._exception_at_start)
        if is_cancelled:
            # With one turn, the handlers that wait in `shutting_down` end by themselves.
            loop.call_soon(self._cut, shutdown, self._cancel_timeout if timeout is None else None)

        cancellation = None
        is_repeated = False
        while not self._stopped.is_set():
            try:
                await self._stopped.wait()
            except asyncio.CancelledError as error:
                cancellation = error
                if not is_cancelled:
                    is_cancelled = True
                    loop.call_soon(self._cut, shutdown, self._cancel_timeout)
                elif not is_repeated and not (is_repeated := await is_cancellation_repeated()):
                    self._end()
        if cancellation:
            raise cancellation

    def _cut(self, shutdown: Shutdown, timeout_after_handlers: float | None) -> None:
        """Cancel the handlers and fail all calls, so that only the delivery is left."""
        self._closing = True
        shutdown.cut(timeout_after_handlers=timeout_after_handlers)
        shutdown.abandon(self._streams)
        self._peers.close()
        self._mailboxes.wake_all()

    def _end(self) -> None:
        """Drop the sockets, and end every wait."""
        driver = self._driver
        if not driver or driver.sockets.aborted:
            return

        self._closing = True
        shutdown = self._begin_shutdown(driver)
        driver.abort()
        shutdown.cut()
        self._peers.close()
        self._mailboxes.wake_all()
        for stream in self._streams:
            driver.wake_stream(stream._handle)
        if self._unclosed_warning:
            self._unclosed_warning.cancel()
        if self._interfaces:
            self._interfaces.close()
        if self._multicast:
            self._multicast.close()
        asyncio.gather(*driver.sockets.tasks, return_exceptions=True).add_done_callback(lambda _: self._stopped.set())

    def _raise_losses(self) -> None:
        if task := asyncio.current_task():
            self._tasks_told_of_losses.add(task)
        self._host._raise_losses()

    def _raise_new_losses(self) -> None:
        # The task that has begun the close may be one that the program never awaits, so it is not the only one.
        is_known = self._has_shutdown_raised or asyncio.current_task() in self._tasks_told_of_losses
        if self._stopped.is_set() and not is_known:
            self._raise_losses()

    def _running(self) -> Driver:
        if self._closing:
            raise ClosedError("the node is closed")
        if not self._driver:
            raise RuntimeError("the node is not started; use it inside `async with septa.Node() as node`")
        if self._driver.loop is not asyncio.get_running_loop():
            raise RuntimeError("the node belongs to another event loop; each loop and forked process needs its own")
        return self._driver

    def _command(self) -> Host:
        """Return the host for one call, which a poll will follow."""
        self._running().poll_soon()
        return self._host

    def _prepare(self) -> None:
        """Work like `_command`, for a call that is also allowed before the start."""
        if self._driver:
            self._command()

    async def _connect(self, peer: str) -> str:
        """Work like `connect`, but without a pause that could reorder calls."""
        peer_id = peer_id_of(peer)
        try:
            connected = self._command().connect(peer)
        except ValueError as error:
            if "/" in peer:
                raise
            # A loop of retries must let the peer come back.
            await asyncio.sleep(0)
            # The id is valid, but the peer has left and its address is unknown.
            raise DialError(f"cannot connect to {peer_id}: {error}") from None
        if not connected:
            event = await self._peers.wait(peer_id, events.Opened, events.DialFailed)
            if isinstance(event, events.DialFailed):
                raise DialError(f"cannot connect to {peer_id}: {event.reason}")
        return peer_id

    def _new_stream(self, handle: int, peer: str, protocol: str) -> Stream:
        stream = Stream(self._running(), handle, peer, protocol)
        self._streams.add(stream)
        return stream

    def _fail_dial(self, peer: str, reason: str) -> None:
        """End the waits for a dial that the host has given up without an event."""
        self._peers.handle(events.DialFailed(peer_id_of(peer), will_retry=False, reason=reason))
        self._named.wake_senders(peer_id_of(peer))

    async def _wait_connected(self, peer: str, kind: type[News]) -> None:
        """Wait for an event of `kind`, or for a change of the connections that the peer survives."""
        reason = "it has closed"
        if peer in self._peers.connections:
            event = await self._peers.wait(peer, kind, events.Opened, events.Closed)
            reason = event.reason if isinstance(event, events.Closed) else reason
        if peer not in self._peers.connections:
            raise ConnectionLostError(f"connection to {peer} lost: {reason}")

    def _handle(self, event: events.Event) -> None:
        if isinstance(event, events.Accepted):
            if self._closing:
                self._host.close(event.stream)
            elif not (self._handlers.is_full() and self._host.defer(event.stream)):
                task = self._handlers.start(self._new_stream(event.stream, event.peer, event.protocol), self._context)
                if task and self._shutdown:
                    self._shutdown.wait_for([task])
        elif isinstance(event, events.Stopped):
            self._closing = True
            # Not in the middle of the poll.
            asyncio.get_running_loop().call_soon(self._end)
        elif isinstance(event, News):
            self._peers.handle(event)
        elif isinstance(event, events.Multicast) and self._multicast:
            self._multicast.send(event.interface, event.data)
        self._named.handle(event)
        if isinstance(event, events.PeerEvent):
            _log_event(event)
            if self._on_event:
                asyncio.get_running_loop().call_soon(self._on_event, event, context=self._context)


def _log_event(event: events.PeerEvent) -> None:
    if isinstance(event, events.Dropped) and event.is_queued:
        log.warning("messages for %s are still queued: %s", event.peer, event.reason)
    elif isinstance(event, events.Failing | events.Dropped):
        log.warning("%r", event)
    else:
        log.info("%r", event)
