"""Slow readers, many streams and dead peers."""

import asyncio
import os
import signal
import subprocess

import pytest
import septa
from nodes import (
    EXAMPLE,
    KIB,
    MAX_STREAMS,
    MIB,
    PROTOCOL,
    QUOTA,
    WINDOW,
    cancel,
    echo,
    served,
    server_process,
    settle,
    until,
    waiting,
)


def resident_bytes() -> int:
    return int(subprocess.check_output(["ps", "-o", "rss=", "-p", str(os.getpid())])) * KIB


async def test_a_slow_reader_holds_the_writer_back() -> None:
    written = 0

    async def flood(stream: septa.Stream) -> None:
        nonlocal written
        while written < 256 * MIB:
            await stream.write(b"x" * 16 * KIB)
            written += 16 * KIB

    async with septa.Node(serve={PROTOCOL: flood}) as server, septa.Node(max_window=WINDOW) as node:
        stream = await node.open(server.addresses[0], PROTOCOL)
        before = resident_bytes()
        await until(lambda: written >= WINDOW)
        for read in range(0, 64 * MIB, MIB):
            await settle(node, stream.peer)
            assert written - read <= WINDOW + QUOTA
            await stream.readexactly(MIB)
        assert resident_bytes() - before < 16 * MIB


async def test_1000_streams_at_once_wait_their_turn() -> None:
    opened: list[int] = []
    go = asyncio.Event()

    async def visit(number: int) -> bytes:
        async with await node.open(address, PROTOCOL) as stream:
            opened.append(number)
            await stream.write(b"%d" % number)
            await go.wait()
            stream.finish()
            return await stream.read_all()

    async with served() as (node, address):
        visits = asyncio.gather(*map(visit, range(1000)))
        await until(lambda: len(opened) >= MAX_STREAMS)
        await asyncio.sleep(0.05)
        assert len(opened) == MAX_STREAMS
        go.set()
        assert await visits == [b"%d" % number for number in range(1000)]


async def test_waiting_opens_keep_their_order() -> None:
    async with septa.Node(serve={PROTOCOL: echo}) as server, septa.Node(max_streams=8) as node:
        streams = [await node.open(server.addresses[0], PROTOCOL) for _ in range(8)]
        queue = [await waiting(node.open(server.peer_id, PROTOCOL)) for _ in streams]
        for turn, stream in enumerate(streams):
            stream.reset()
            done, _ = await asyncio.wait(queue[turn:], return_when=asyncio.FIRST_COMPLETED)
            assert done == {queue[turn]}


async def test_opens_wait_for_a_peer_with_a_lower_limit() -> None:
    async def visit() -> bytes:
        async with await node.open(server.addresses[0], PROTOCOL) as stream:
            await stream.write(b"x")
            return await stream.read(65536)

    async with septa.Node(serve={PROTOCOL: echo}, max_streams=8) as server, septa.Node() as node:
        assert await asyncio.gather(*(visit() for _ in range(40))) == [b"x"] * 40


async def test_open_does_not_wait_for_the_handler() -> None:
    is_open = asyncio.Event()
    async with served(lambda _: is_open.wait()) as (node, address):
        await node.open(address, PROTOCOL)
        is_open.set()


async def test_streams_that_are_dropped_make_room() -> None:
    async def visit() -> bytes:
        stream = await node.open(address, PROTOCOL)
        await stream.write(b"x")
        return await stream.read(65536)

    with server_process(EXAMPLE, "listen") as (_, address):
        async with septa.Node() as node:
            assert await asyncio.gather(*(visit() for _ in range(1000))) == [b"x"] * 1000


async def test_a_cancelled_open_passes_its_turn_on() -> None:
    async with served() as (node, address):
        await cancel(await waiting(node.open(address, PROTOCOL)))
        streams = [await node.open(address, PROTOCOL) for _ in range(MAX_STREAMS)]
        for turns in range(8):
            first, second = [await waiting(node.open(address, PROTOCOL)) for _ in range(2)]
            streams.pop().reset()
            for _ in range(turns):
                await asyncio.sleep(0)
            if not first.cancel():
                first.result().reset()
            streams.append(await second)


async def test_a_killed_peer_ends_every_wait() -> None:
    with server_process(EXAMPLE, "listen") as (process, address):
        async with septa.Node() as node:
            streams = [await node.open(address, PROTOCOL) for _ in range(MAX_STREAMS)]
            waits = (
                streams[0].read(65536),
                streams[1].write(bytes(64 * MIB)),
                node.open(address, PROTOCOL),
                node.open(address, PROTOCOL),
            )
            tasks = [await waiting(wait) for wait in waits]
            process.kill()
            for task in tasks:
                with pytest.raises(septa.ConnectionLostError):
                    await task
            assert not node.peers


async def test_a_peer_killed_before_it_answers_ends_open_and_ping() -> None:
    async def visit() -> bytes:
        return await (await node.open(address, PROTOCOL)).read(65536)

    with server_process(EXAMPLE, "listen") as (process, address):
        async with septa.Node() as node:
            await node.identify(address)
            process.send_signal(signal.SIGSTOP)
            os.waitpid(process.pid, os.WUNTRACED)  # noqa: ASYNC222 - it stops at once
            tasks = await waiting(visit()), await waiting(node.ping(address))
            process.kill()
            for task in tasks:
                with pytest.raises(septa.ConnectionLostError):
                    await task


async def test_streams_beyond_max_handlers_wait(caplog: pytest.LogCaptureFixture) -> None:
    async def visit() -> septa.Stream:
        stream = await node.open(server.addresses[0], PROTOCOL)
        await stream.write(b"x")
        await stream.read(65536)
        return stream

    async with septa.Node(serve={PROTOCOL: echo}, max_handlers=2) as server, septa.Node() as node:
        held = [await visit(), await visit()]
        third = asyncio.create_task(visit())
        await until(lambda: "raise max_handlers" in caplog.text)
        assert not third.done()
        held[0].close()
        (await third).close()
        await until(lambda: "were reset" in caplog.text)
        assert caplog.text.count("raise max_handlers") == 1
        await visit()


async def test_errors_for_long_messages_name_their_cause() -> None:
    failures: list[BaseException] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: failures.append(context["exception"]))
    too_long = bytes(MIB + 1)

    async def respond(_: septa.Message) -> bytes:
        return too_long

    async with septa.Node() as server, septa.Node() as node:
        server.requests("long").serve(respond)
        for send in node.channel("long").send, node.requests("long").request:
            with pytest.raises(ValueError, match=r"raise `max_message_len` at both ends$"):
                await send(server.addresses[0], too_long)
        with pytest.raises(septa.RequestRefusedError, match="the response is too long"):
            await node.requests("long").request(server.peer_id, b"")
    assert len(failures) == 1


def test_a_request_that_cannot_wait_names_the_limit() -> None:
    host = septa.Host()
    requests = host.requests("work")
    peer = septa.Host().peer_id
    for _ in range(4096):
        host.request(requests, peer, b"", 30)
    with pytest.raises(septa.Error, match="4096 can wait") as full:
        host.request(requests, peer, b"", 30)
    assert full.value.is_unhandled
