"""Many honest clients around one server, which has a process of its own."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

import septa
from crowd_server import JOB_SECONDS, WORKERS
from nodes import server_process, until

SERVER = Path(__file__).with_name("crowd_server.py")
ANY_PORT = "/ip4/127.0.0.1/tcp/0"


@asynccontextmanager
async def clients(count: int) -> AsyncIterator[list[septa.Node]]:
    async with AsyncExitStack() as stack:
        yield [await stack.enter_async_context(septa.Node(listen=None)) for _ in range(count)]


async def is_answered(node: septa.Node, address: str) -> bool:
    try:
        await node.requests("work").request(address, b"job", timeout=1)
    except septa.Error:
        return False
    return True


async def test_work_stays_useful_at_three_times_the_capacity(tmp_path: Path) -> None:
    seconds = 8
    capacity = WORKERS / JOB_SECONDS
    with server_process(SERVER, tmp_path / "key", ANY_PORT) as (process, address):
        async with clients(3) as nodes:
            for node in nodes:
                await node.connect(address)

            # The calls keep to a schedule, however the server responds.
            loop = asyncio.get_running_loop()
            began = loop.time()
            calls = []
            for number in range(int(3 * capacity * seconds)):
                await asyncio.sleep(began + number / (3 * capacity) - loop.time())
                calls.append(asyncio.create_task(is_answered(nodes[number % len(nodes)], address)))
            answered = sum(await asyncio.gather(*calls))

        process.terminate()
        begun = int(process.communicate()[0])

    assert answered >= 0.9 * begun
    # A server that refuses everything wastes no work either. A busy machine lowers the capacity.
    assert answered >= 0.5 * capacity * seconds


async def test_no_call_of_many_clients_fails_in_an_orderly_restart(tmp_path: Path) -> None:
    key = tmp_path / "key"
    stop = asyncio.Event()
    answered: set[str] = set()

    async def call_until_stopped(node: septa.Node) -> None:
        while not stop.is_set():
            assert await node.requests("echo").request(address, b"hello", timeout=50) == b"hello"
            answered.add(node.peer_id)
            await asyncio.sleep(0.2)

    async with clients(150) as nodes, asyncio.TaskGroup() as group:
        with server_process(SERVER, key, ANY_PORT) as (process, address):
            calls = [group.create_task(call_until_stopped(node)) for node in nodes]
            await until(lambda: len(answered) == len(nodes))
            process.terminate()
            await until(lambda: process.poll() is not None)

        answered.clear()
        with server_process(SERVER, key, address.split("/p2p/")[0]):
            await until(lambda: len(answered) == len(nodes))
            stop.set()
            await asyncio.gather(*calls)
