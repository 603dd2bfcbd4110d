"""Channels, topics and requests."""

import asyncio
import re
import socket
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import pytest
import septa
from nodes import KIB, MIB, cancel, settle, until, waiting
from septa import events


@asynccontextmanager
async def pair() -> AsyncIterator[tuple[septa.Node, septa.Node]]:
    async with septa.Node() as far, septa.Node() as near:
        await near.connect(far.addresses[0])
        yield near, far


async def fill(near: septa.Node, far: septa.Node) -> tuple[int, asyncio.Task[None]]:
    """Send numbered messages that are not read. Return how many were queued, and the call that waits."""
    far.channel("chat")
    for number in range(200):
        task = asyncio.create_task(near.channel("chat").send(far.peer_id, bytes([number]) * 256 * KIB))
        await asyncio.sleep(0)
        if not task.done():
            await settle(near, far.peer_id)
        if not task.done():
            return number, task
        await task
    pytest.fail("the sender never had to wait")


async def length(request: septa.Message) -> bytes:
    return str(len(request.data)).encode()


async def test_a_name_is_one_object() -> None:
    async with septa.Node() as node:
        for get in node.channel, node.requests, node.subscribe:
            assert get("a") is get("a") is not get("b")
            with pytest.raises(ValueError, match="name"):
                get("")
    with pytest.raises(septa.ClosedError):
        node.channel("a")


async def test_a_channel_dials_and_keeps_the_order_of_concurrent_senders() -> None:
    async with septa.Node() as far, septa.Node() as near:
        channel = far.channel("chat")
        sizes = [MIB, 0, MIB, 1, MIB, MIB, 2, MIB, 3]
        sends = asyncio.gather(*(near.channel("chat").send(far.addresses[0], bytearray(size)) for size in sizes))
        assert [await channel.recv() for _ in sizes] == [septa.Message(near.peer_id, bytes(size)) for size in sizes]
        await sends
        with pytest.raises(ValueError, match="too long"):
            await near.channel("chat").send(far.peer_id, bytes(MIB + 1))
        with pytest.raises(septa.DialError):
            await near.channel("chat").send(septa.Host().peer_id, b"")


async def test_a_sender_waits_for_the_reader_and_a_cancelled_one_sends_nothing() -> None:
    async with pair() as (near, far):
        count, blocked = await fill(near, far)
        last = await waiting(near.channel("chat").send(far.peer_id, b"\xff"))
        await cancel(blocked)
        assert [(await far.channel("chat").recv()).data[0] for _ in range(count + 1)] == [*range(count), 255]
        await last


async def test_a_waiting_sender_learns_that_the_peer_has_left() -> None:
    async with pair() as (near, far):
        _, blocked = await fill(near, far)
        await far.aclose()
        with pytest.raises(septa.DialError):
            await blocked
        with pytest.raises(septa.ShutdownError, match="closed the channel"):
            await near.aclose()


async def test_a_cancelled_receiver_leaves_the_message_to_another() -> None:
    async with pair() as (near, far):
        first, second = [await waiting(far.channel("chat").recv()) for _ in range(2)]
        await cancel(first)
        await near.channel("chat").send(far.peer_id, b"hi")
        assert (await second).data == b"hi"


async def test_the_last_messages_leave_before_the_node_closes() -> None:
    async with septa.Node() as far:
        channel, topic = far.channel("chat"), far.subscribe("news")
        received = asyncio.gather(channel.recv(), topic.recv())
        async with septa.Node(bootstrap=far.addresses) as near:
            await near.subscribe("news").wait_for_peers()
            await near.subscribe("news").publish(b"all")
            await near.channel("chat").send(far.peer_id, b"one")
        assert [message.data for message in await received] == [b"one", b"all"]


async def test_closing_the_node_ends_every_wait() -> None:
    async with pair() as (near, far):
        far.requests("length")
        topic = near.subscribe("news")
        calls = near.channel("chat").recv(), topic.wait_for_peers(), near.requests("length").request(far.peer_id, b"")
        tasks: list[asyncio.Task[Any]] = [await waiting(call) for call in calls]
        iteration = await waiting(anext(topic, None))
        with pytest.raises(septa.ShutdownError, match="cut off calls"):
            await near.aclose(0)
        assert {type(error) for error in await asyncio.gather(*tasks, return_exceptions=True)} == {septa.ClosedError}
        assert await iteration is None


async def test_peers_of_one_bootstrap_node_meet_on_a_topic() -> None:
    async with septa.Node(bootstrap=[]) as hub, septa.Node(listen=("0.0.0.0", 0), bootstrap=hub.addresses) as first:
        topic = first.subscribe("news")
        await hub.identify(first.addresses[0])
        async with septa.Node(listen=None, bootstrap=hub.addresses) as second:
            await second.subscribe("news").wait_for_peers(1)
            assert second.subscribe("news").peers == {first.peer_id}
            assert await second.subscribe("news").publish(b"hello") == 1
            assert await topic.recv() == septa.Message(second.peer_id, b"hello")


async def test_a_topic_can_be_left_and_joined_again() -> None:
    async with pair() as (near, far):
        left, topic = near.subscribe("news"), far.subscribe("news")
        await topic.wait_for_peers(1)
        reader = await waiting(anext(left, None))
        left.close()
        assert await reader is None
        await until(lambda: not topic.peers)
        with pytest.raises(septa.ClosedError, match="left the topic"):
            await left.publish(b"")
        again = near.subscribe("news")
        left.close()
        await again.wait_for_peers(1)


async def test_a_loop_of_publishing_lets_other_tasks_run() -> None:
    async with septa.Node() as node:
        topic, other = node.subscribe("news"), asyncio.create_task(asyncio.sleep(0))
        for number in range(100):
            await topic.publish(bytes([number]))
        assert other.done()
        with pytest.raises(septa.ShutdownError, match="100 messages"):
            await node.aclose(0)


async def test_a_publisher_waits_and_a_slow_reader_is_told_of_its_loss() -> None:
    seen: list[events.PeerEvent] = []
    async with septa.Node(on_event=seen.append) as far, septa.Node(bootstrap=far.addresses) as near:
        reader, writer = far.subscribe("news"), near.subscribe("news")
        await writer.wait_for_peers(1)
        for number in range(250):
            assert await writer.publish(bytes([number]) * 56_000) == 1
        numbers: list[int] = []
        lost = 0
        while 249 not in numbers:
            try:
                numbers.append((await reader.recv()).data[0])
            except septa.UndeliveredError as gap:
                lost += gap.messages
        await settle(near, far.peer_id)
    reported = sum(event.messages for event in seen if isinstance(event, events.Dropped))
    assert len(numbers) + lost == 250 > len(numbers)
    assert reported == lost


def queued_messages(node: septa.Node) -> int:
    """Return the number of unread messages of the node's only topic."""
    (count,) = re.findall(r'^septa_topic_queued_messages{.*direction="in".*} (\d+)$', node.metrics(), re.MULTILINE)
    return int(count)


@pytest.mark.parametrize("is_interrupted", [False, True])
async def test_a_burst_does_not_pile_up_before_a_prompt_reader(
    monkeypatch: pytest.MonkeyPatch, is_interrupted: bool
) -> None:
    # A busy machine must not make the reader count as slow.
    monkeypatch.setattr("septa._pacer.MAX_BUSY_SECONDS", 60)
    if is_interrupted:
        # The reader then pauses once in each batch, as it does after the system has stalled it.
        monkeypatch.setattr("septa._mailboxes.TOPIC_READS_PER_TURN", 20)
    count = 200

    async def longest_queue(node: septa.Node, topic: septa.Topic) -> int:
        lengths = []
        for _ in range(count):
            await topic.recv()
            lengths.append(queued_messages(node))
        return max(lengths)

    async with septa.Node() as far, septa.Node(listen=None) as near:
        reading = asyncio.create_task(longest_queue(far, far.subscribe("news")))
        writer = near.subscribe("news")
        await near.connect(far.addresses[0])
        await writer.wait_for_peers(1)

        # The whole burst is waiting when the reader's node next looks at its socket.
        server: Any = far
        (accepted,) = server._mailboxes._driver.sockets.by_handle.values()
        accepted._transport.pause_reading()
        for _ in range(count):
            await writer.publish(b"price")
        accepted._transport.resume_reading()

        assert await reading <= 64


async def test_a_reader_that_has_fallen_behind_catches_up_in_one_turn(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("septa._pacer.MAX_BUSY_SECONDS", 60)
    async with septa.Node() as far, septa.Node(bootstrap=far.addresses) as near:
        reader = far.subscribe("news")
        writer = near.subscribe("news")
        await writer.wait_for_peers(1)
        for _ in range(100):
            await writer.publish(b"price")
        await until(lambda: queued_messages(far) == 100)

        has_turned = asyncio.Event()
        asyncio.get_running_loop().call_soon(has_turned.set)
        for _ in range(100):
            await reader.recv()
        assert not has_turned.is_set()


async def test_requests_are_answered_in_any_order() -> None:
    release = asyncio.Event()

    async def handler(request: septa.Message) -> bytes:
        if request.data == b"slow":
            await release.wait()
        return request.sender.encode() + request.data

    far = septa.Node()
    far.requests("who").serve(handler)
    async with far, septa.Node() as near:
        slow = await waiting(near.requests("who").request(far.addresses[0], b"slow"))
        assert await near.requests("who").request(far.addresses[0], b"!") == f"{near.peer_id}!".encode()
        release.set()
        assert (await slow).endswith(b"slow")


async def test_requests_wait_for_a_handler_and_for_their_turn() -> None:
    async with pair() as (near, far):
        requests = far.requests("length")
        calls = asyncio.gather(*(near.requests("length").request(far.peer_id, bytes(size)) for size in range(500)))
        await settle(near, far.peer_id)
        requests.serve(length)
        assert [int(answer) for answer in await calls] == list(range(500))


async def test_a_node_that_only_calls_does_not_announce_the_name_and_refuses_as_not_handled() -> None:
    async with septa.Node() as far, septa.Node() as near:
        far.requests("/length/1")
        assert "/length/1" not in (await near.identify(far.addresses[0])).protocols
        with pytest.raises(septa.StreamRefusedError) as refusal:
            await near.requests("/length/1").request(far.peer_id, b"", wait_for_ready=False)
        assert refusal.value.is_unhandled

        far.requests("/length/1").serve(length)
        async with septa.Node() as later:
            assert "/length/1" in (await later.identify(far.addresses[0])).protocols


async def test_a_message_wakes_few_readers_and_a_cancelled_one_stalls_none(monkeypatch: pytest.MonkeyPatch) -> None:
    attempts = 0
    take = septa.Channel._take

    def counted_take(channel: septa.Channel, host: septa.Host) -> tuple[str, bytes, int] | None:
        nonlocal attempts
        attempts += 1
        return take(channel, host)

    monkeypatch.setattr(septa.Channel, "_take", counted_take)
    async with pair() as (near, far):
        readers = [await waiting(far.channel("jobs").recv()) for _ in range(200)]
        for cancelled, reader in zip(readers[::2], readers[1::2], strict=True):
            await near.channel("jobs").send(far.peer_id, b"job")
            cancelled.cancel()
            assert (await reader).data == b"job"
    assert attempts <= 5 * len(readers)


async def test_each_failure_of_a_request_has_its_exception() -> None:
    async def handler(request: septa.Message) -> bytes:
        if request.data == b"bug":
            raise KeyError("secret")
        if request.data == b"long":
            return bytes(MIB + 1)
        raise septa.RequestRefusedError("no\x1b")

    reported: list[object] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: reported.append(type(context["exception"])))
    async with pair() as (near, far):
        with pytest.raises(septa.StreamRefusedError):
            await near.requests("unknown").request(far.peer_id, b"")
        far.requests("fail").serve(handler)
        for data, reason in (b"", "^no\ufffd$"), (b"bug", "^the handler failed or was stopped$"), (b"long", "."):
            with pytest.raises(septa.RequestRefusedError, match=reason):
                await near.requests("fail").request(far.peer_id, data)
        assert reported == [KeyError, septa.Error]
        far.requests("silent").serve(lambda _: asyncio.Future[bytes](), with_cancellation=True)
        with pytest.raises(septa.RequestTimeoutError):
            await near.requests("silent").request(far.peer_id, b"", timeout=0.01)
        call = await waiting(near.requests("silent").request(far.peer_id, b""))
        await settle(near, far.peer_id)
        far.disconnect(near.peer_id)
        with pytest.raises(septa.ConnectionLostError):
            await call


async def test_a_request_after_a_blocked_loop_avoids_a_connection_that_has_ended() -> None:
    async def echo(request: septa.Message) -> bytes:
        return request.data

    async with pair() as (near, far):
        far.requests("echo").serve(echo)
        await near.requests("echo").request(far.peer_id, b"before")
        await settle(near, far.peer_id)

        server: Any = far
        (accepted,) = server._mailboxes._driver.sockets.by_handle.values()
        with accepted._transport.get_extra_info("socket").dup() as tcp:
            tcp.shutdown(socket.SHUT_RDWR)
        time.sleep(0.11)  # noqa: ASYNC251 - the blocked loop is the subject
        assert await near.requests("echo").request(far.peer_id, b"after") == b"after"


async def test_a_handler_ends_with_its_caller_or_its_node() -> None:
    running: asyncio.Queue[asyncio.Task[Any] | None] = asyncio.Queue()

    async def handler(_: septa.Message) -> bytes:
        running.put_nowait(asyncio.current_task())
        return await asyncio.Future()

    async with pair() as (near, far):
        far.requests("wait").serve(handler, with_cancellation=True)
        calls = [await waiting(near.requests("wait").request(far.peer_id, b"")) for _ in range(2)]
        first, second = await running.get(), await running.get()
        assert first
        assert second
        await cancel(calls[0])
        await until(first.cancelled)
        assert not second.done()
        with pytest.raises(septa.ShutdownError, match="cut off work"):
            await far.aclose(0)
        assert second.cancelled()
        with pytest.raises(septa.Error):
            await calls[1]


async def test_a_typed_request_is_refused_and_not_lost_if_its_handler_has_no_response() -> None:
    async def handler(request: septa.Message) -> bytes:
        if request.data == b"0":
            return b""
        raise septa.RequestRefusedError("no")

    reported: list[str] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: reported.append(str(context["exception"])))
    async with pair() as (near, far):
        far.requests("/fail/1").serve(handler)
        for data in b"0", b"1":
            with pytest.raises(septa.RequestRefusedError):
                await near.requests("/fail/1").request(far.peer_id, data)
        assert len(reported) == 1
        assert "cannot be empty" in reported[0]


async def test_a_long_reason_is_cut_between_two_characters() -> None:
    async def handler(_: septa.Message) -> bytes:
        raise septa.RequestRefusedError("€" * 400)

    async with pair() as (near, far):
        far.requests("fail").serve(handler)
        with pytest.raises(septa.RequestRefusedError, match=r"^€{341}$"):
            await near.requests("fail").request(far.peer_id, b"")


async def test_a_message_just_before_a_disconnect_arrives() -> None:
    async with pair() as (near, far):
        channel = far.channel("chat")
        await near.channel("chat").send(far.peer_id, b"first")
        await channel.recv()
        await near.channel("chat").send(far.peer_id, b"last")
        near.disconnect(far.peer_id)
        assert (await asyncio.wait_for(channel.recv(), 10)).data == b"last"


async def test_messages_that_are_left_at_the_end_are_reported(caplog: pytest.LogCaptureFixture) -> None:
    seen: list[events.Event] = []
    async with septa.Node() as far, septa.Node(on_event=seen.append) as near:
        for _ in range(3):
            await near.channel("unopened").send(far.addresses[0], b"")
        with pytest.raises(septa.ShutdownError, match="no such channel"):
            await near.aclose()
    assert [event.reason.split()[-1] for event in seen if isinstance(event, events.Dropped)] == ["3"]
    assert [record.levelname for record in caplog.records if "unopened" in record.getMessage()] == ["WARNING"]


async def test_metrics_count_while_the_connection_is_open() -> None:
    def received(name: str) -> int:
        lines = [line for line in far.metrics().splitlines() if line.startswith(name) and 'direction="in"' in line]
        assert lines
        return sum(int(line.split()[-1]) for line in lines)

    async with pair() as (near, far):
        channel = far.channel("chat")
        before = received("septa_bytes_total")
        assert received("septa_channel_messages_total") == 0
        await near.channel("chat").send(far.peer_id, bytes(5000))
        await channel.recv()
        assert received("septa_channel_messages_total") == 1
        assert received("septa_bytes_total") > before + 5000
    with pytest.raises(septa.ClosedError):
        far.metrics()
    assert "\nsepta_connections_open 0\n" in septa.Host().metrics()


async def test_no_more_handlers_run_than_were_stated() -> None:
    running: list[bytes] = []
    release = asyncio.Event()

    async def work(request: septa.Message) -> bytes:
        running.append(request.data)
        await release.wait()
        return request.data

    server = septa.Node()
    with pytest.raises(ValueError, match="at least 1"):
        server.requests("work").serve(work, max_handlers=0)
    server.requests("work").serve(work, max_handlers=2)

    async with server, septa.Node(listen=None) as client:
        calls = asyncio.gather(*(client.requests("work").request(server.addresses[0], b"job") for _ in range(5)))
        await until(lambda: running)
        await settle(client, server.peer_id)
        assert len(running) == 2
        release.set()
        assert await calls == [b"job"] * 5


async def test_no_handler_begins_after_its_peer_is_banned() -> None:
    senders: list[str] = []

    async def ban(request: septa.Message) -> bytes:
        senders.append(request.sender)
        server.ban(request.sender)
        return b"banned"

    async with septa.Node() as server, septa.Node(listen=None) as client:
        server.requests("work")
        calls = [client.requests("work").request(server.addresses[0], b"job", timeout=5) for _ in range(20)]
        outcomes = asyncio.gather(*calls, return_exceptions=True)
        await settle(client, server.addresses[0])

        server.requests("work").serve(ban)
        assert b"banned" in await outcomes
    assert senders == [client.peer_id]


async def test_a_topic_reports_the_peers_that_join_and_leave() -> None:
    async with septa.Node() as host, septa.Node(listen=None) as guest:
        room = host.subscribe("room")
        await guest.connect(host.addresses[0])
        visit = guest.subscribe("room")
        assert await room.next_peer_change() == (guest.peer_id, True)
        visit.close()
        assert await room.next_peer_change() == (guest.peer_id, False)
