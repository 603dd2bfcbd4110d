"""Whether `request` and `open` wait for a peer that is away. In virtual time, so that the waits are exact."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest
import septa
from nodes import PROTOCOL, echo
from septa.testing import Context, Test

Call = Callable[[septa.Node, str, bool | None], Awaitable[object]]
Program = Callable[[septa.Node, "Server"], Awaitable[None]]


async def request(node: septa.Node, peer: str, wait_for_ready: bool | None) -> object:
    return await node.requests("job").request(peer, b"", timeout=10, wait_for_ready=wait_for_ready)


async def open_stream(node: septa.Node, peer: str, wait_for_ready: bool | None) -> object:
    async with await node.open(peer, PROTOCOL, wait_for_ready=wait_for_ready) as stream:
        return stream


async def respond(_: septa.Message) -> bytes:
    return b"done"


class Server:
    """Keeps its key and its port from one start to the next."""

    def __init__(self) -> None:
        self.node = septa.Node(listen="127.0.0.1:4001", serve={PROTOCOL: echo})
        self.address = f"/ip4/127.0.0.1/tcp/4001/p2p/{self.node.peer_id}"

    async def start(self) -> None:
        """Listen as a new node."""
        self.node = septa.Node(key=self.node.key, listen="127.0.0.1:4001", serve={PROTOCOL: echo})
        self.node.requests("job").serve(respond)
        await self.node.start()

    async def stop(self) -> None:
        """Close the node, and let its clients notice."""
        await self.node.aclose()
        await asyncio.sleep(1)


def simulate(program: Program) -> None:
    async def client(_: Context) -> None:
        server = Server()
        async with septa.Node(listen=None) as node:
            await program(node, server)
        await server.node.aclose()

    Test().faults([]).client("program", client).check(range(1, 2))


async def seconds_to_fail(call: Awaitable[object]) -> int:
    loop = asyncio.get_running_loop()
    began = loop.time()
    with pytest.raises(septa.DialError, match="refused") as error:
        await call
    assert error.value.is_unhandled
    return round(loop.time() - began)


each_call = pytest.mark.parametrize("call", [request, open_stream])
pytestmark = pytest.mark.filterwarnings("ignore:.*dialed its own port")


@each_call
def test_a_new_peer_is_not_waited_for_and_a_departed_one_once(call: Call) -> None:
    async def program(node: septa.Node, server: Server) -> None:
        assert await seconds_to_fail(call(node, server.address, None)) == 0
        for _ in range(2):
            await server.start()
            await call(node, server.address, None)
            await server.stop()
            assert [await seconds_to_fail(call(node, server.address, None)) for _ in range(3)] == [10, 0, 0]

    simulate(program)


@each_call
def test_a_kept_peer_is_waited_for_unless_the_caller_says_otherwise(call: Call) -> None:
    async def program(node: septa.Node, server: Server) -> None:
        node.keep(server.address)
        choices = [None, False, None]
        assert [await seconds_to_fail(call(node, server.address, choice)) for choice in choices] == [10, 0, 10]

    simulate(program)


@each_call
def test_a_caller_can_wait_for_a_new_peer(call: Call) -> None:
    async def program(node: septa.Node, server: Server) -> None:
        waiting = asyncio.ensure_future(call(node, server.address, True))
        await asyncio.sleep(5)
        await server.start()
        await waiting

    simulate(program)


def test_a_request_without_a_timeout_waits_for_a_departed_peer_as_long_as_by_default() -> None:
    async def program(node: septa.Node, server: Server) -> None:
        await server.start()
        await request(node, server.address, None)
        await server.stop()
        assert await seconds_to_fail(node.requests("job").request(server.address, b"", timeout=None)) == 30

    simulate(program)
