"""The same echo on `septa.Node` and on asyncio's streams over plain TCP, each with its defaults.

Usage: echo.py (septa | tcp) (listen | dial ADDRESS BYTES COUNT)
"""

import asyncio
import sys
import time
from collections.abc import Awaitable

import septa

PROTOCOL = "/echo/1"
PIECE = 64 * 1024


class TcpStream:
    """A reader and a writer with the methods of `septa.Stream`, and no extra coroutine between them and the caller."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.read = reader.read
        self.finish = writer.write_eof
        self.close = writer.close
        self._writer = writer

    def write(self, data: bytes) -> Awaitable[None]:
        self._writer.write(data)
        return self._writer.drain()


type Stream = septa.Stream | TcpStream


async def echo(stream: Stream) -> None:
    while data := await stream.read(PIECE):
        await stream.write(data)
    stream.close()


async def send(stream: Stream, length: int) -> None:
    piece = bytes(min(length, PIECE))
    for offset in range(0, length, PIECE):
        await stream.write(piece[: length - offset])


async def receive(stream: Stream, length: int) -> int:
    received = 0
    while received < length and (data := await stream.read(PIECE)):
        received += len(data)
    return received


async def ask(stream: Stream, length: int, count: int) -> None:
    echoed = 0
    started = time.perf_counter()
    for _ in range(count):
        if length <= PIECE:
            # Fits into the buffers, and a task per message would take longer than its round trip.
            await send(stream, length)
            echoed += await receive(stream, length)
        else:
            _, received = await asyncio.gather(send(stream, length), receive(stream, length))
            echoed += received
    stream.finish()
    echoed += len(await stream.read(PIECE))
    print(f"echoed {echoed} bytes in {time.perf_counter() - started:.6f} s")
    stream.close()


async def announce(address: object) -> None:
    print("listening on", address, flush=True)
    await asyncio.Event().wait()


async def main() -> None:
    match sys.argv[1:]:
        case ["septa", "listen"]:
            async with septa.Node(serve={PROTOCOL: echo}) as node:
                await announce(node.addresses[0])
        case ["septa", "dial", address, length, count]:
            async with septa.Node() as node:
                await ask(await node.open(address, PROTOCOL), int(length), int(count))
        case ["tcp", "listen"]:
            async with await asyncio.start_server(lambda *ends: echo(TcpStream(*ends)), "127.0.0.1", 0) as server:
                await announce(server.sockets[0].getsockname()[1])
        case ["tcp", "dial", port, length, count]:
            await ask(TcpStream(*await asyncio.open_connection("127.0.0.1", port)), int(length), int(count))
        case _:
            sys.exit(__doc__)


asyncio.run(main())
