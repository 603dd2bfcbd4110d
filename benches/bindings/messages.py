"""The same requests and one-way messages on Septa, grpcio and websockets. All three encrypt, and none compresses.

Usage: messages.py (septa | grpcio | websockets) CERTIFICATES CALLERS (listen | dial ADDRESS BYTES COUNT)

With 0 callers, the client sends one-way messages, and the server reports their total length after the last one.
"""

import asyncio
import itertools
import ssl
import sys
import time
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import cast

import grpc
import websockets

import septa

# Bytes of the number with which a WebSocket's response names its request.
NUMBER_LEN = 4


@dataclass(frozen=True)
class Client:
    """`send_all` sends a message so many times, and returns the number of bytes that the server has counted."""

    call: Callable[[bytes], Awaitable[bytes]]
    send_all: Callable[[bytes, int], Awaitable[int]]


async def announce(address: object) -> None:
    print("listening on", address, flush=True)
    await asyncio.Event().wait()


async def listen_septa(_: Path) -> None:
    async def echo(request: septa.Message) -> bytes:
        return request.data

    async with septa.Node() as node:
        node.requests("/echo/1").serve(echo)
        channel, total = node.channel("messages"), 0
        print("listening on", node.addresses[0], flush=True)
        async for message in channel:
            total += len(message.data)
            if not message.data:
                await channel.send(message.sender, str(total).encode())


@asynccontextmanager
async def dial_septa(_: Path, address: str) -> AsyncIterator[Client]:
    async with septa.Node(listen=None) as node:
        requests, channel = node.requests("/echo/1"), node.channel("messages")

        async def send_all(message: bytes, count: int) -> int:
            for _ in range(count):
                await channel.send(address, message)
            await channel.send(address, b"")
            return int((await channel.recv()).data)

        yield Client(lambda request: requests.request(address, request), send_all)


async def listen_grpcio(certificates: Path) -> None:
    async def echo(request: bytes, _: object) -> bytes:
        return request

    async def count(messages: AsyncIterator[bytes], _: object) -> bytes:
        return str(sum([len(message) async for message in messages])).encode()

    methods: dict[str, grpc.RpcMethodHandler[bytes, bytes]] = {
        "Echo": grpc.unary_unary_rpc_method_handler(echo),
        "Count": grpc.stream_unary_rpc_method_handler(count),
    }
    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler("Bench", methods)])
    pair = (certificates / "key.pem").read_bytes(), (certificates / "cert.pem").read_bytes()
    port = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([pair]))
    await server.start()
    await announce(port)


@asynccontextmanager
async def dial_grpcio(certificates: Path, port: str) -> AsyncIterator[Client]:
    credentials = grpc.ssl_channel_credentials((certificates / "cert.pem").read_bytes())
    async with grpc.aio.secure_channel(f"127.0.0.1:{port}", credentials, [("grpc.enable_http_proxy", 0)]) as channel:
        echo: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary("/Bench/Echo")
        upload: grpc.aio.StreamUnaryMultiCallable[bytes, bytes] = channel.stream_unary("/Bench/Count")

        async def send_all(message: bytes, count: int) -> int:
            return int(await upload(itertools.repeat(message, count)))

        yield Client(echo, send_all)


async def listen_websockets(certificates: Path) -> None:
    async def handle(socket: websockets.ServerConnection) -> None:
        if socket.request and socket.request.path == "/echo":
            # A task for each request, as the other two have.
            async with asyncio.TaskGroup() as handlers:
                async for request in socket:
                    handlers.create_task(socket.send(request))
        else:
            total = 0
            async for message in socket:
                total += len(message)
                if not message:
                    await socket.send(str(total))

    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(certificates / "cert.pem", certificates / "key.pem")
    async with websockets.serve(handle, "127.0.0.1", 0, ssl=context, compression=None) as server:
        await announce(server.sockets[0].getsockname()[1])


@asynccontextmanager
async def dial_websockets(certificates: Path, port: str) -> AsyncIterator[Client]:
    context = ssl.create_default_context(cafile=certificates / "cert.pem")
    pending: dict[bytes, asyncio.Future[bytes]] = {}
    numbers = itertools.count()

    def connect(path: str) -> websockets.connect:
        return websockets.connect(f"wss://127.0.0.1:{port}{path}", ssl=context, compression=None, proxy=None)

    async def read_responses() -> None:
        async for response in cast("AsyncIterable[bytes]", calls):
            pending.pop(response[:NUMBER_LEN]).set_result(response[NUMBER_LEN:])

    async def call(request: bytes) -> bytes:
        number = next(numbers).to_bytes(NUMBER_LEN)
        response = pending[number] = asyncio.Future[bytes]()
        await calls.send(number + request)
        return await response

    async def send_all(message: bytes, count: int) -> int:
        for _ in range(count):
            await messages.send(message)
        await messages.send(b"")
        return int(await messages.recv())

    async with asyncio.TaskGroup() as tasks, connect("/echo") as calls, connect("/count") as messages:
        tasks.create_task(read_responses())
        yield Client(call, send_all)


async def measure(client: Client, callers: int, message: bytes, count: int) -> None:
    async def call_in_a_loop() -> int:
        return sum([len(await client.call(message)) for _ in range(count // callers)])

    # Connects.
    await client.call(message)

    started = time.perf_counter()
    if callers:
        total = sum(await asyncio.gather(*(call_in_a_loop() for _ in range(callers))))
    else:
        total = await client.send_all(message, count)
    print(f"echoed {total} bytes in {time.perf_counter() - started:.6f} s")


LIBRARIES = {
    "septa": (listen_septa, dial_septa),
    "grpcio": (listen_grpcio, dial_grpcio),
    "websockets": (listen_websockets, dial_websockets),
}


async def main() -> None:
    match sys.argv[1:]:
        case [library, certificates, _, "listen"]:
            await LIBRARIES[library][0](Path(certificates))
        case [library, certificates, callers, "dial", address, length, count]:
            async with LIBRARIES[library][1](Path(certificates), address) as client:
                await measure(client, int(callers), bytes(int(length)), int(count))
        case _:
            sys.exit(__doc__)


asyncio.run(main())
