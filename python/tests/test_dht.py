"""The DHT."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
import septa


@asynccontextmanager
async def clients(*, store_values: bool = True) -> AsyncIterator[tuple[septa.Node, septa.Node]]:
    """Start two clients that know only a server."""
    async with septa.Node() as server, septa.Node() as first, septa.Node() as second:
        server.dht("office", store_values=store_values)
        for node in first, second:
            node.dht("office", client=True)
            await node.connect(server.addresses[0])
        yield first, second


async def test_the_latest_value_is_found() -> None:
    async with clients() as (writer, reader):
        assert await reader.dht("office").get("tür") is None
        for value in b"open", b"\0closed":
            await writer.dht("office").put("tür", value)
            assert await reader.dht("office").get("tür".encode()) == value


async def test_a_put_fails_unless_enough_servers_have_the_value() -> None:
    async with clients(store_values=False) as (writer, _):
        with pytest.raises(septa.DhtError, match="no DHT server has accepted"):
            await writer.dht("office").put("door", b"open")
    async with clients() as (writer, _):
        with pytest.raises(septa.DhtError, match="1 of the 2"):
            await writer.dht("office").put("door", b"open", quorum=2)


async def test_a_provider_is_found_and_dialed_by_its_id() -> None:
    async with clients() as (printer, laptop):
        await printer.dht("office").provide("printer")
        found = await laptop.dht("office").find_providers("printer")
        assert found == [septa.Contact(printer.peer_id, tuple(printer.addresses))]
        assert await laptop.connect(found[0].peer_id) == printer.peer_id
        assert await laptop.dht("office").find_peer(printer.peer_id) == found[0]


async def test_queries_beyond_the_limit_wait_their_turn() -> None:
    keys = [bytes([number]) for number in range(100)]
    async with clients() as (writer, reader):
        await asyncio.gather(*(writer.dht("office").put(key, key) for key in keys))
        assert await asyncio.gather(*map(reader.dht("office").get, keys)) == keys


async def test_the_deadline_of_a_close_ends_its_queries() -> None:
    async with septa.Node() as node:
        tasks = [asyncio.create_task(node.dht("office").get("door")) for _ in range(40)]
        await asyncio.sleep(0)
        with pytest.raises(septa.ShutdownError, match="cut off calls"):
            await node.aclose(0)
    outcomes = await asyncio.gather(*tasks, return_exceptions=True)
    assert {type(outcome) for outcome in outcomes} == {septa.ClosedError}


async def test_a_close_waits_for_a_put() -> None:
    async with clients() as (writer, reader):
        put = asyncio.create_task(writer.dht("office").put("door", b"open"))
        await asyncio.sleep(0)
        await writer.aclose()
        await put
        assert await reader.dht("office").get("door") == b"open"
