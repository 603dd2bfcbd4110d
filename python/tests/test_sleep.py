"""A machine that has slept: its calendar has gone on, and its monotonic clock has not."""

import asyncio
import time

import pytest
import septa
from nodes import router_to, until
from septa import events
from test_messages import length

HOUR = 3600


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
