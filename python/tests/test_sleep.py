"""A machine that has slept: its calendar has gone on, and its monotonic clock has not."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

import pytest
import septa
from nodes import until
from septa import events
from test_messages import length

HOUR = 3600


@asynccontextmanager
async def router_to(address: str) -> AsyncIterator[tuple[str, set[asyncio.StreamWriter]]]:
    """Yield an address that forwards to this one, and its table. A connection that is not in it is silent."""
    parts = address.split("/")
    table: set[asyncio.StreamWriter] = set()

    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            while data := await reader.read(65536):
                if writer in table:
                    writer.write(data)
        writer.close()

    async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        far_reader, far_writer = await asyncio.open_connection(parts[2], parts[4])
        table.update([writer, far_writer])
        await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer))

    router = await asyncio.start_server(forward, "127.0.0.1", 0)
    try:
        yield f"/ip4/127.0.0.1/tcp/{router.sockets[0].getsockname()[1]}/p2p/{parts[-1]}", table
    finally:
        router.close()


@pytest.mark.parametrize("is_idle", [False, True])
async def test_a_silent_connection_is_replaced_before_it_takes_a_request(
    monkeypatch: pytest.MonkeyPatch, is_idle: bool
) -> None:
    seen: list[events.PeerEvent] = []
    async with (
        septa.Node() as server,
        router_to(server.addresses[0]) as (address, table),
        septa.Node(listen=None, on_event=seen.append) as laptop,
    ):
        server.requests("length").serve(length)
        peer = await laptop.connect(address)
        assert await laptop.requests("length").request(peer, b"one") == b"3"

        table.clear()
        calendar = time.time
        monkeypatch.setattr(time, "time", lambda: calendar() + HOUR)
        if is_idle:
            # Without the wake, the first ping is 15 s away.
            async with asyncio.timeout(12):
                await until(lambda: sum(isinstance(event, events.Opened) for event in seen) == 2)
        assert await laptop.requests("length").request(peer, b"three") == b"5"
