"""The limit on unsent data, on real sockets."""

import asyncio
import random
import socket
from asyncio.trsock import TransportSocket

import pytest
from nodes import MIB, PROTOCOL, served, waiting
from septa._sockets import Socket
from septa._unsent import HAS_UNSENT_LIMIT, TCP_NOTSENT_LOWAT


@pytest.mark.skipif(not HAS_UNSENT_LIMIT, reason="the system has no such limit")
async def test_bulk_data_on_a_line_with_delay_limits_both_sockets(monkeypatch: pytest.MonkeyPatch) -> None:
    sockets: list[TransportSocket] = []
    connection_made = Socket.connection_made
    send = Socket.send

    def record(self: Socket, transport: asyncio.BaseTransport) -> None:
        sockets.append(transport.get_extra_info("socket"))
        connection_made(self, transport)

    def send_late(self: Socket, data: bytes) -> None:
        asyncio.get_running_loop().call_later(0.01, send_and_poll, self, data)

    def send_and_poll(self: Socket, data: bytes) -> None:
        send(self, data)
        self._sockets.poll_soon()

    monkeypatch.setattr(Socket, "connection_made", record)
    monkeypatch.setattr(Socket, "send", send_late)
    data = random.Random(1).randbytes(MIB)
    async with served() as (node, address):
        await node.ping(address)
        await node.ping(address)
        monkeypatch.undo()

        stream = await node.open(address, PROTOCOL)
        reader = await waiting(stream.read_all())
        await stream.write(data)
        stream.finish()
        assert await reader == data
        assert [tcp.getsockopt(socket.IPPROTO_TCP, TCP_NOTSENT_LOWAT) > 0 for tcp in sockets] == [True, True]
