"""Nodes for tests, in this process and in others."""

import asyncio
import subprocess
import sys
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from pathlib import Path
from typing import Any

import septa

PROTOCOL = "/echo/1"
EXAMPLE = Path(__file__).parents[1] / "examples/echo.py"
KIB, MIB = 1 << 10, 1 << 20
# The default max_streams, send_quota and first window.
MAX_STREAMS, QUOTA, WINDOW = 256, 256 * KIB, 256 * KIB


async def echo(stream: septa.Stream) -> None:
    async for chunk in stream:
        await stream.write(chunk)


@asynccontextmanager
async def served(handler: septa.Handler = echo) -> AsyncIterator[tuple[septa.Node, str]]:
    """Yield a client and the address of a server."""
    async with septa.Node(serve={PROTOCOL: handler}) as server, septa.Node(listen=None) as client:
        yield client, server.addresses[0]


@asynccontextmanager
async def stream_pair() -> AsyncIterator[tuple[septa.Node, septa.Stream, septa.Stream]]:
    """Yield a client, a stream of it, and the other end."""
    accepted: asyncio.Queue[septa.Stream] = asyncio.Queue()

    async def hold(stream: septa.Stream) -> None:
        await stream.write(b"!")
        accepted.put_nowait(stream)
        await server.shutting_down()

    async with septa.Node(serve={PROTOCOL: hold}) as server, septa.Node(listen=None) as client:
        near = await client.open(server.addresses[0], PROTOCOL)
        await near.readexactly(1)
        yield client, near, await accepted.get()
        near.reset()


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


@contextmanager
def server_process(*arguments: str | Path, cwd: Path | None = None) -> Iterator[tuple[subprocess.Popen[str], str]]:
    """Yield a Python program and the address that ends its first line."""
    with subprocess.Popen([sys.executable, *arguments], stdout=subprocess.PIPE, text=True, cwd=cwd) as process:
        try:
            assert process.stdout
            yield process, process.stdout.readline().split()[-1]
        finally:
            process.kill()


def output_of(*arguments: str | Path) -> str:
    done = subprocess.run([sys.executable, *arguments], capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


async def waiting[T](work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
    """Return a task that has run until its first wait."""
    task = asyncio.create_task(work)
    await asyncio.sleep(0)
    assert not task.done()
    return task


async def cancel(task: asyncio.Task[Any]) -> None:
    task.cancel()
    await asyncio.wait([task])
    assert task.cancelled()


async def until(condition: Callable[[], object]) -> None:
    while not condition():  # noqa: ASYNC110 - the conditions have no event
        await asyncio.sleep(0.002)


async def settle(node: septa.Node, peer: str) -> None:
    """Let everything arrive that can, by round trips instead of time."""
    for _ in range(20):
        await node.ping(peer)
