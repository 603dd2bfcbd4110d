"""A program whose messages for a kept peer never left does not end as a success."""

import asyncio

import pytest
import septa
from nodes import cancel, waiting
from septa.testing import Context, Test


async def stopped_peer() -> str:
    async with septa.Node() as peer:
        return peer.addresses[0]


async def queue_for_absent_peer(node: septa.Node) -> str:
    """Return the id of the peer."""
    address = await stopped_peer()
    node.keep(address)
    await node.channel("reports").send(address, b"report")
    return address.rpartition("/")[2]


# In virtual time, because the close waits for the peers.
def test_the_end_of_the_block_raises_and_names_each_peer() -> None:
    async def program(_: Context) -> None:
        node = septa.Node(listen=None)
        channel = node.channel("reports")
        peers: list[str] = []

        async def job() -> None:
            async with node:
                peers.extend([await queue_for_absent_peer(node) for _ in range(3)])

        with pytest.raises(septa.DialError, match="refused") as error:
            await job()
        assert isinstance(error.value, septa.ShutdownError)
        assert all(f"cannot connect to {peer}" in str(error.value) for peer in peers)
        assert len(list(iter(channel.take_returned, None))) == 3

    Test().faults([]).client("program", program).check(range(1, 2))


async def test_a_task_gets_the_error_once() -> None:
    async with septa.Node(listen=None) as node:
        await queue_for_absent_peer(node)
        with pytest.raises(septa.DialError, match="1 message"):
            await node.aclose(0)
        await node.aclose()


async def test_the_error_reaches_the_block_if_another_task_has_closed_the_node() -> None:
    closing: list[asyncio.Task[None]] = []

    async def serve() -> None:
        async with septa.Node(listen=None) as node:
            await queue_for_absent_peer(node)
            closing.append(asyncio.create_task(node.aclose(0)))
            await node.serve_forever()

    with pytest.raises(septa.DialError):
        await serve()
    with pytest.raises(septa.DialError):
        await closing[0]


async def test_the_error_replaces_no_other_exception() -> None:
    async def fail() -> None:
        async with septa.Node(listen=None) as node:
            await queue_for_absent_peer(node)
            try:
                raise KeyError
            finally:
                await node.aclose(0)

    with pytest.raises(KeyError):
        await fail()


@pytest.mark.parametrize("is_closing", [False, True])
async def test_the_error_replaces_no_cancellation(is_closing: bool) -> None:
    has_queued = asyncio.Event()

    async def job() -> None:
        async with septa.Node(listen=None) as node:
            await queue_for_absent_peer(node)
            has_queued.set()
            if not is_closing:
                await node.serve_forever()

    task = await waiting(job())
    await has_queued.wait()
    await cancel(task)


async def test_a_wrong_key_raises_in_each_send() -> None:
    async with septa.Node() as server, septa.Node(listen=None) as node:
        old_address = server.addresses[0].replace(server.peer_id, septa.Host().peer_id)
        node.keep(old_address)
        for _ in range(3):
            with pytest.raises(septa.DialError, match="another peer answered"):
                await node.channel("reports").send(old_address, b"report")


async def test_a_peer_that_keeps_denying_raises_in_send_and_at_the_close() -> None:
    async def send_for_ever() -> None:
        while True:
            await node.channel("reports").send(server.addresses[0], b"report")
            await asyncio.sleep(0.01)

    async with septa.Node() as server, septa.Node(listen=None) as node:
        server.ban(node.peer_id)
        node.keep(server.addresses[0])
        with pytest.raises(septa.DialError, match="denies this node"):
            await send_for_ever()
        with pytest.raises(septa.DialError, match="denies this node"):
            await node.aclose(0)


async def test_a_denial_that_follows_the_only_send_raises_at_the_close() -> None:
    async with septa.Node() as server, septa.Node(listen=None) as node:
        server.ban(node.peer_id)
        node.keep(server.addresses[0])
        await node.channel("reports").send(server.addresses[0], b"report")
        with pytest.raises(septa.DialError, match="denies this node"):
            await node.aclose()
