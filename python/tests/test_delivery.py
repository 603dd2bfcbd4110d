"""Accepted data arrives, or the program is told."""

import asyncio
import signal
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress

import pytest
import septa
from nodes import EXAMPLE, PROTOCOL, cancel, served, server_process, settle, stream_pair, until, waiting
from septa import events


def dropped(seen: list[events.PeerEvent]) -> list[tuple[int, bool]]:
    return [(event.messages, event.is_queued) for event in seen if isinstance(event, events.Dropped)]


async def take(source: septa.Channel | septa.Topic, count: int) -> list[bytes]:
    return [(await source.recv()).data for _ in range(count)]


async def calls_until_a_turn(call: Callable[[], Awaitable[object]], work: float = 0) -> int:
    turned = asyncio.Event()
    asyncio.get_running_loop().call_soon(turned.set)
    count = 0
    while not turned.is_set() and count < 200:
        time.sleep(work)  # noqa: ASYNC251 - stands for a computation
        with suppress(septa.DialError):
            await call()
        count += 1
    return count


@pytest.mark.parametrize("transport", ["tcp/0", "tcp/0/ws", "udp/0/quic-v1"])
async def test_connect_send_and_exit_delivers_all(transport: str) -> None:
    seen: list[events.PeerEvent] = []
    messages = [b"%400d" % number for number in range(1200)]
    async with septa.Node(listen=f"/ip4/127.0.0.1/{transport}") as far:
        received = asyncio.gather(take(far.channel("chat"), len(messages)), take(far.subscribe("news"), 1))
        async with septa.Node(on_event=seen.append) as near:
            peer = await near.connect(far.addresses[0])
            for message in messages:
                await near.channel("chat").send(peer, message)
            await near.subscribe("news").publish(b"bye")
        assert list(await received) == [messages, [b"bye"]]
    assert dropped(seen) == []


async def test_a_flush_waits_for_the_program_of_the_peer_also_during_a_close() -> None:
    async with septa.Node() as far, septa.Node() as near:
        inbox = far.channel("chat")
        await near.channel("chat").send(far.addresses[0], b"hi")
        flush = await waiting(near.channel("chat").flush(far.addresses[0]))
        await settle(near, far.peer_id)
        assert not flush.done()
        close = await waiting(near.aclose())
        await inbox.recv()
        await asyncio.gather(flush, close)


async def test_a_refusal_is_reported_to_a_program_that_only_sends(caplog: pytest.LogCaptureFixture) -> None:
    seen: list[events.PeerEvent] = []
    async with septa.Node() as far, septa.Node(on_event=seen.append) as near:
        await near.channel("late").send(far.addresses[0], b"hi")
        await until(lambda: "no such channel" in caplog.text)
        assert f"messages for {far.peer_id} are still queued" in caplog.text
        with pytest.raises(septa.UndeliveredError) as refusal:
            await near.channel("late").flush(far.peer_id)
        assert (refusal.value.messages, refusal.value.is_queued) == (1, True)
        assert await take(far.channel("late"), 1) == [b"hi"]
    assert dropped(seen) == [(1, True)]


@pytest.mark.parametrize("is_cancelled", [False, True])
async def test_a_close_that_is_cut_short_hands_the_rest_back(is_cancelled: bool) -> None:
    seen: list[events.PeerEvent] = []
    async with septa.Node() as far, septa.Node(on_event=seen.append) as near:
        far.channel("chat")
        channel = near.channel("chat")
        await channel.send(far.addresses[0], b"hi")
        await settle(near, far.peer_id)
        if is_cancelled:
            await cancel(await waiting(near.aclose()))
        with pytest.raises(septa.ShutdownError, match="more time"):
            await near.aclose(timeout=0.02)
    assert dropped(seen) == [(1, False)]
    assert list(iter(channel.take_returned, None)) == [septa.Returned(far.peer_id, b"hi", is_in_doubt=True)]
    with pytest.raises(septa.UndeliveredError, match="more time"):
        await channel.flush(far.peer_id)


@pytest.mark.parametrize("is_at_least_once", [False, True])
async def test_a_restart_hands_back_or_repeats_the_messages_in_doubt(is_at_least_once: bool) -> None:
    async with septa.Node() as near, septa.Node() as first, septa.Node(key=first.key) as second:
        channel = near.channel("chat")
        channel.set_at_least_once(is_at_least_once)
        first.channel("chat")
        inbox = second.channel("chat")
        await channel.send(first.addresses[0], b"old")
        await settle(near, first.peer_id)
        await cancel(await waiting(first.aclose()))
        await until(lambda: not near.peers)

        await second.ping(near.addresses[0])
        await channel.send(second.peer_id, b"new")
        expected = [b"old", b"new"] if is_at_least_once else [b"new"]
        assert await take(inbox, len(expected)) == expected
        assert (channel.take_returned() is None) == is_at_least_once


async def test_a_send_after_a_disconnect_dials_again() -> None:
    async with septa.Node() as far, septa.Node() as near:
        inbox = far.channel("chat")
        await near.channel("chat").send(far.addresses[0], b"one")
        near.disconnect(far.peer_id)
        await asyncio.sleep(0)
        received = asyncio.create_task(take(inbox, 2))
        await near.channel("chat").send(far.peer_id, b"two")
        assert await received == [b"one", b"two"]


async def test_a_closed_node_returns_the_messages_that_have_arrived() -> None:
    async with septa.Node() as near:
        async with septa.Node(bootstrap=near.addresses) as far:
            inbox = far.channel("chat")
            topic = far.subscribe("news")
            await near.subscribe("news").wait_for_peers()
            await near.subscribe("news").publish(b"all")
            for _ in range(1200):
                await near.channel("chat").send(far.peer_id, b"one")
            await settle(near, far.peer_id)
        assert len([message async for message in inbox]) == 1200
        assert [message.data async for message in topic] == [b"all"]
        with pytest.raises(septa.ShutdownError, match="1200 messages"):
            await near.aclose()


async def test_the_lines_that_were_read_ahead_outlast_a_shutdown() -> None:
    async with stream_pair() as (node, near, far):
        near.finish()
        await far.write(b"one\ntwo\n")
        far.finish()
        await settle(node, near.peer)
        await near.readline()
        await node.shutdown_gracefully(60)
        assert await near.read_all() == b"two\n"


async def test_no_loop_of_calls_on_messages_starves_other_tasks() -> None:
    async with septa.Node() as far, septa.Node() as near:
        inbox = far.channel("chat")
        channel = near.channel("chat")
        peer = await near.connect(far.addresses[0])
        absent = septa.Host().peer_id
        assert await calls_until_a_turn(lambda: near.connect(peer)) < 40
        assert await calls_until_a_turn(lambda: near.open(absent, "/echo/1")) < 40
        assert await calls_until_a_turn(lambda: channel.flush(peer)) < 40
        assert await calls_until_a_turn(lambda: channel.send(peer, b""), work=0.011) <= 2
        for _ in range(5):
            assert await calls_until_a_turn(lambda: channel.send(peer, b"")) < 40
        # On a busy machine, those turns come after so few messages that the inbox would run empty.
        for _ in range(40):
            await channel.send(peer, b"")
        await settle(near, peer)
        assert await calls_until_a_turn(inbox.recv) < 40
        with suppress(septa.ShutdownError):
            await near.aclose(0)


async def test_no_loop_of_calls_on_a_stream_starves_other_tasks() -> None:
    async with stream_pair() as (node, near, far):
        assert await calls_until_a_turn(lambda: near.write(b"\n" * 1000)) < 128
        await settle(node, near.peer)
        assert await calls_until_a_turn(lambda: far.read(1)) < 128
        assert await calls_until_a_turn(lambda: far.readexactly(1)) < 128
        assert await calls_until_a_turn(far.readline) < 128
        far.reset()


async def test_a_node_that_has_only_dialed_once_dials_beside_a_silent_connection() -> None:
    with server_process(EXAMPLE, "listen") as (server, address):
        async with septa.Node(listen=None) as node, await node.open(address, PROTOCOL) as stream:
            server.send_signal(signal.SIGSTOP)
            await stream.write(b"hi")
            async with asyncio.timeout(15):
                while "\nsepta_dials_begun_total 1\n" in node.metrics():  # noqa: ASYNC110 - a dial has no event
                    await asyncio.sleep(0.1)
            assert "\nsepta_dials_begun_total " in node.metrics()

            server.send_signal(signal.SIGCONT)
            assert await stream.readexactly(2) == b"hi"


async def test_messages_are_queued_while_a_kept_peer_is_away() -> None:
    async with septa.Node() as first:
        address = first.addresses[0]
    async with septa.Node(listen=None) as sensor:
        sensor.keep(address)
        await sensor.channel("readings").send(address, b"1")
        await sensor.channel("readings").send(first.peer_id, b"2")
        async with septa.Node(key=first.key, listen=address.partition("/p2p/")[0]) as second:
            assert await take(second.channel("readings"), 2) == [b"1", b"2"]


@pytest.mark.parametrize("give_up", [septa.Node.disconnect, septa.Node.ban])
async def test_giving_up_a_kept_peer_ends_a_wait_for_room(give_up: Callable[[septa.Node, str], None]) -> None:
    async def flood() -> None:
        while True:
            await sensor.channel("readings").send(address, bytes(1_000_000))

    async with septa.Node() as absent:
        address = absent.addresses[0]
    async with septa.Node(listen=None) as sensor:
        sensor.keep(address)
        await sensor.channel("readings").send(address, b"1")
        flooding = await waiting(flood())
        give_up(sensor, address)
        with pytest.raises(septa.DialError):
            await flooding
        with pytest.raises(septa.DialError, match=r"cannot connect|not connected"):
            await sensor.aclose(0)


@pytest.mark.parametrize("reads", [False, True])
@pytest.mark.parametrize("sender_leaves", [False, True])
async def test_an_unread_upload_is_reported_by_its_receiver(reads: bool, sender_leaves: bool) -> None:
    seen: list[events.PeerEvent] = []
    may_end = asyncio.Event()
    has_ended = asyncio.Event()

    async def receive(stream: septa.Stream) -> None:
        if reads:
            await stream.read_all()
        await may_end.wait()
        has_ended.set()

    async with (
        septa.Node(serve={PROTOCOL: receive}, on_event=seen.append) as server,
        septa.Node(listen=None) as client,
    ):
        async with await client.open(server.addresses[0], PROTOCOL) as stream:
            await stream.write(b"upload")
        await settle(client, server.peer_id)

        if sender_leaves:
            await client.aclose()
            await until(lambda: not server.peers)
        else:
            server.begin_shutdown(60)
        may_end.set()
        await has_ended.wait()
        # Whether the server raises depends on whether the report comes before its shutdown.
        with suppress(septa.ShutdownError):
            await server.aclose()
        await until(lambda: not client.peers)
    assert dropped(seen) == ([] if reads else [(0, False)])


@pytest.mark.parametrize("transport", ["tcp", "quic"])
@pytest.mark.parametrize("ending", ["reads on", "responds", "returns", "fails", "outlives the sender"])
async def test_lines_that_were_read_ahead_count_as_unread(transport: str, ending: str) -> None:
    of_server: list[events.PeerEvent] = []
    of_client: list[events.PeerEvent] = []
    has_ended = asyncio.Event()

    async def receive(stream: septa.Stream) -> None:
        await stream.readline()
        if ending == "reads on":
            await stream.readline()
        elif ending == "responds":
            await stream.write(b"one is enough")
        elif ending == "outlives the sender":
            await until(lambda: not server.peers)
        has_ended.set()
        if ending == "fails":
            await stream.readline(limit=1)

    async with septa.Node(listen=f"{transport}://127.0.0.1:0", on_event=of_server.append) as server:
        server.serve(PROTOCOL, receive)
        async with septa.Node(on_event=of_client.append) as client:
            async with await client.open(server.addresses[0], PROTOCOL) as stream:
                await stream.write(b"one\ntwo\n")
            await settle(client, server.peer_id)
        await has_ended.wait()
        # A report that comes before the shutdown does not fail it.
        await until(lambda: dropped(of_server) or ending not in ("returns", "outlives the sender"))
    assert bool(dropped(of_server)) == (ending in ("returns", "outlives the sender"))
    assert bool(dropped(of_client)) == (ending == "fails")


async def test_an_exception_resets_an_upload_without_a_warning_at_either_end(caplog: pytest.LogCaptureFixture) -> None:
    async with stream_pair() as (node, near, far):
        reader = await waiting(far.read_all())
        with suppress(KeyError):
            async with near:
                await near.write(b"sent")
                await settle(node, near.peer)
                await near.write(b"queued")
                raise KeyError
        with pytest.raises(septa.StreamResetError):
            await reader
    assert not caplog.text


@pytest.mark.parametrize("error", [asyncio.IncompleteReadError(b"", 1), asyncio.CancelledError()])
async def test_the_lost_output_of_a_handler_is_reported_only_if_it_was_cancelled(
    error: BaseException, caplog: pytest.LogCaptureFixture
) -> None:
    async def fail(stream: septa.Stream) -> None:
        await stream.read(65536)
        await stream.write(b"queued")
        raise error

    async with served(fail) as (node, address):
        stream = await node.open(address, PROTOCOL)
        stream.finish()
        with pytest.raises(septa.StreamResetError):
            await stream.read_all()
    assert ("may not have arrived" in caplog.text) == isinstance(error, asyncio.CancelledError)
