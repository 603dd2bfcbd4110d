"""The end of `async with` tells the truth: it finishes the work, or it raises."""

import asyncio
import gc
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext, suppress

import anyio
import pytest
import septa
from nodes import PROTOCOL, cancel, echo, settle, until, waiting

pytestmark = pytest.mark.parametrize("listen", ["tcp://127.0.0.1:0", "quic://127.0.0.1:0"], ids=["tcp", "quic"])

# Seconds. A close that waits for a stream in vain takes 30.
PROMPTLY = 15


@asynccontextmanager
async def store(listen: str) -> AsyncIterator[tuple[str, asyncio.Future[bytes | septa.Error]]]:
    """Yield the address of a server, and the outcome of the upload that it reads."""
    outcome: asyncio.Future[bytes | septa.Error] = asyncio.Future()

    async def read(stream: septa.Stream) -> None:
        try:
            outcome.set_result(await stream.read_all())
        except septa.Error as error:
            outcome.set_result(error)

    async with septa.Node(listen=listen, serve={PROTOCOL: read}) as server:
        yield server.addresses[0], outcome


@asynccontextmanager
async def collector(listen: str) -> AsyncIterator[tuple[str, list[bytes]]]:
    """Yield the address of a server, and the messages that it has taken."""
    taken: list[bytes] = []

    async def read() -> None:
        async for message in server.channel("log"):
            taken.append(message.data)

    async with asyncio.TaskGroup() as tasks, septa.Node(listen=listen) as server:
        tasks.create_task(read())
        yield server.addresses[0], taken


@pytest.mark.parametrize("fate", ["collected", "held", "held by a task"])
async def test_an_abandoned_upload_is_reset_and_raises(listen: str, fate: str) -> None:
    async def hold(stream: septa.Stream) -> None:
        async with stream:
            await node.serve_forever()

    async with store(listen) as (address, outcome), asyncio.TaskGroup() as tasks:
        node = septa.Node()
        await node.start()
        stream = await node.open(address, PROTOCOL)
        await stream.write(b"3 of 10 parts")
        await stream.confirmed()
        if fate == "held by a task":
            tasks.create_task(hold(stream))
        elif fate == "collected":
            del stream
            gc.collect()
            await outcome

        with pytest.raises(septa.ShutdownError, match="before it was finished") as raised:
            await asyncio.wait_for(node.aclose(), PROMPTLY)
        assert raised.value.protocols == {PROTOCOL}
        assert isinstance(await outcome, septa.StreamResetError)


@pytest.mark.parametrize("way", ["reset", "exception", "on_event"])
async def test_a_reset_that_the_program_knows_of_does_not_raise(listen: str, way: str) -> None:
    seen: list[septa.events.PeerEvent] = []
    async with store(listen) as (address, outcome):
        async with septa.Node(on_event=seen.append if way == "on_event" else None) as node:
            stream = await node.open(address, PROTOCOL)
            await stream.write(b"3 of 10 parts")
            if way == "reset":
                stream.reset()
            elif way == "exception":
                with suppress(KeyError):
                    async with stream:
                        raise KeyError
            else:
                del stream
                await until(lambda: any(isinstance(event, septa.events.Dropped) for event in seen))
        assert isinstance(await outcome, septa.StreamResetError)


@pytest.mark.parametrize("is_finished", [False, True])
async def test_a_stream_whose_response_was_begun_ends_promptly(listen: str, is_finished: bool) -> None:
    async def feed(stream: septa.Stream) -> None:
        await stream.read(65536)
        await stream.write(b"one two")
        await stream.cancelled()

    async with (
        asyncio.timeout(PROMPTLY),
        septa.Node(listen=listen, serve={PROTOCOL: feed}) as server,
        septa.Node() as node,
    ):
        stream = await node.open(server.addresses[0], PROTOCOL)
        await stream.write(b"key")
        if is_finished:
            stream.finish()
        assert await stream.readexactly(3) == b"one"


async def test_a_finished_upload_arrives_although_its_response_is_never_read(listen: str) -> None:
    stored = []

    async def keep(stream: septa.Stream) -> None:
        stored.append(len(await stream.read_all()))
        await stream.write(b"stored")

    async with asyncio.timeout(PROMPTLY), septa.Node(listen=listen, serve={PROTOCOL: keep}) as server:
        async with septa.Node() as node:
            stream = await node.open(server.addresses[0], PROTOCOL)
            await stream.write(bytes(600_000))
            stream.finish()
        await until(lambda: stored)
    assert stored == [600_000]


async def test_a_task_that_waits_for_a_response_gets_it(listen: str) -> None:
    async def respond_late(stream: septa.Stream) -> None:
        await node.shutting_down()
        await echo(stream)

    async with septa.Node(listen=listen, serve={PROTOCOL: respond_late}) as server, septa.Node() as node:
        stream = await node.open(server.addresses[0], PROTOCOL)
        await stream.write(b"job")
        stream.finish()
        response = await waiting(stream.read_all())
    assert await response == b"job"


async def test_a_running_handler_ends_its_work_and_keeps_its_own_streams(listen: str) -> None:
    has_begun = asyncio.Event()

    async def forward(request: septa.Message) -> bytes:
        async with await proxy.open(address, PROTOCOL) as stream:
            await stream.write(request.data)
            has_begun.set()
            await proxy.shutting_down()
            await asyncio.sleep(0.05)
            await stream.write(b" and credit")
        return b"done"

    async with store(listen) as (address, outcome), septa.Node() as node:
        async with septa.Node(listen=listen) as proxy:
            proxy.requests("transfer").serve(forward)
            call = asyncio.create_task(node.requests("transfer").request(proxy.addresses[0], b"debit"))
            await has_begun.wait()
        assert (await call, await outcome) == (b"done", b"debit and credit")


async def test_a_send_that_is_still_dialing_is_waited_for(listen: str) -> None:
    async with collector(listen) as (address, taken):
        async with septa.Node() as node:
            send = await waiting(node.channel("log").send(address, b"last words"))
        await send
        assert taken == [b"last words"]


async def test_a_message_for_a_peer_without_the_channel_raises(listen: str) -> None:
    async with septa.Node(listen=listen) as server, septa.Node() as node:
        await node.channel("log").send(server.addresses[0], b"report")
        await settle(node, server.peer_id)
        with pytest.raises(septa.ShutdownError, match="no such channel"):
            await node.aclose(0.2)


@pytest.mark.parametrize("ending", ["close", "finish", "confirmed"])
async def test_an_upload_whose_handler_has_failed_raises_once(listen: str, ending: str) -> None:
    async def fail(stream: septa.Stream) -> None:
        await stream.readexactly(1)
        stream.reset(7)

    async with septa.Node(listen=listen, serve={PROTOCOL: fail}) as server, septa.Node() as node:
        async with await node.open(server.addresses[0], PROTOCOL) as stream:
            await stream.write(b"upload")
            await stream.cancelled()
            if ending != "close":
                with pytest.raises(septa.StreamResetError):
                    await stream.confirmed() if ending == "confirmed" else stream.finish()
        await settle(node, server.peer_id)

        with pytest.raises(septa.ShutdownError, match=PROTOCOL) if ending == "close" else nullcontext():
            await node.aclose()


@pytest.mark.parametrize("told_by", ["log", "flush", "take_returned", "on_event"])
async def test_an_earlier_loss_of_messages_raises_unless_the_program_knows(
    listen: str, told_by: str, caplog: pytest.LogCaptureFixture
) -> None:
    async with septa.Node(listen=listen, on_event=id if told_by == "on_event" else None) as node:
        channel = node.channel("log")
        async with septa.Node(listen=listen) as first:
            first.channel("log")
            await channel.send(first.addresses[0], b"never taken")
            await settle(node, first.peer_id)
        async with septa.Node(key=first.key) as restarted:
            restarted.channel("log")
            await restarted.ping(node.addresses[0])
            await until(lambda: "may not have arrived" in caplog.text)

        if told_by == "flush":
            with pytest.raises(septa.UndeliveredError):
                await channel.flush(first.peer_id)
        elif told_by == "take_returned":
            assert channel.take_returned()
        with pytest.raises(septa.ShutdownError, match="1 message") if told_by == "log" else nullcontext():
            await node.shutdown_gracefully(60)


async def test_a_caught_error_of_the_shutdown_is_not_raised_again(listen: str) -> None:
    async with septa.Node(listen=listen) as server, septa.Node() as node:
        await node.channel("log").send(server.addresses[0], b"report")
        (outcome,) = await asyncio.gather(node.shutdown_gracefully(0), return_exceptions=True)
        assert isinstance(outcome, septa.ShutdownError)


async def test_the_block_raises_if_only_a_handler_has_seen_the_error(listen: str) -> None:
    async def stop(_: septa.Message) -> bytes:
        await server.channel("log").send(node.peer_id, b"report")
        with suppress(septa.ShutdownError):
            await server.shutdown_gracefully(0)
        return b""

    async with septa.Node() as node, septa.Node(listen=listen) as server:
        server.requests("stop").serve(stop)
        with suppress(septa.Error):
            await node.requests("stop").request(server.addresses[0], b"", wait_for_ready=False)
        await server.serve_forever()
        with pytest.raises(septa.ShutdownError, match="log"):
            await server.aclose()


async def test_the_repeated_cancellation_of_anyio_leaves_the_delivery_its_time(listen: str) -> None:
    async with collector(listen) as (address, taken):
        with anyio.CancelScope() as scope:
            async with septa.Node(listen=None) as node:
                for _ in range(10):
                    await node.channel("log").send(address, bytes(5000))
                scope.cancel()
                await node.serve_forever()
        assert scope.cancelled_caught
        assert len(taken) == 10


async def test_a_cancellation_cancels_the_handlers_and_a_further_one_ends_the_delivery(listen: str) -> None:
    is_cancelled = asyncio.Event()
    seen: list[septa.events.PeerEvent] = []
    node = septa.Node(listen=listen, on_event=seen.append, drain_timeout_ms=10_000)

    async def hang(_: septa.Stream) -> None:
        try:
            await asyncio.Event().wait()
        finally:
            is_cancelled.set()

    async def run() -> None:
        async with node:
            await node.serve_forever()

    node.serve(PROTOCOL, hang)
    task = await waiting(run())
    await until(lambda: node.addresses)
    async with septa.Node() as peer:
        peer.channel("log")
        stream = await peer.open(node.addresses[0], PROTOCOL)
        await node.channel("log").send(peer.peer_id, b"never taken")
        task.cancel()
        await is_cancelled.wait()
        await stream.cancelled()
        assert not task.done()
        await asyncio.wait_for(cancel(task), 8)
    assert len({event.protocol for event in seen if isinstance(event, septa.events.Dropped)}) == 2


@pytest.mark.parametrize("turns", range(4))
async def test_cancelling_all_tasks_breaks_neither_a_dial_nor_the_shutdown(listen: str, turns: int) -> None:
    async with collector(listen) as (address, taken), asyncio.timeout(PROMPTLY):
        others = asyncio.all_tasks()
        async with septa.Node() as node:
            node.keep(address.replace("ip4/127.0.0.1", "dns4/localhost") if turns % 2 else address)
            send = asyncio.create_task(node.channel("log").send(address, b"last words"))
            await asyncio.sleep(0)
            node.begin_shutdown(60)
            for _ in range(turns):
                await asyncio.sleep(0)
            for task in asyncio.all_tasks() - others - {send}:
                task.cancel()
        await send
        assert taken == [b"last words"]
