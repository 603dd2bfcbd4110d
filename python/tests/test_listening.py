"""Listen addresses, and a listener without descriptors."""

import asyncio
import re
import socket
from contextlib import ExitStack
from pathlib import Path

import pytest
import septa
from nodes import output_of, server_process, until
from septa._addresses import TCP, socket_of

SERVER_WITH_FEW_FILES = """
import asyncio, logging, resource, septa

async def main():
    async with septa.Node() as node:
        resource.setrlimit(resource.RLIMIT_NOFILE, (32, 32))
        print(node.addresses[0], flush=True)
        await node.serve_forever()

logging.basicConfig(filename="log")
asyncio.run(main())
"""

MANY_NODES = """
import asyncio, contextlib, resource, septa

async def main():
    resource.setrlimit(resource.RLIMIT_NOFILE, (128, 128))
    async with contextlib.AsyncExitStack() as stack:
        nodes = [await stack.enter_async_context(septa.Node()) for _ in range(100)]
        await nodes[0].ping(nodes[-1].addresses[0])
        print(sum(len(node.addresses) for node in nodes))

asyncio.run(main())
"""

# Starts a node with each number of free descriptors, and prints its number of addresses or its error.
START_AT_THE_LIMIT = """
import asyncio, contextlib, errno, os, resource, sys, septa, uvloop

async def start(listen):
    try:
        async with septa.Node(listen=listen) as node:
            return len(node.addresses)
    except OSError as error:
        return errno.errorcode[error.errno]

async def main(listen):
    print(await start(listen))
    resource.setrlimit(resource.RLIMIT_NOFILE, (64, 64))
    taken = []
    with contextlib.suppress(OSError):
        while True:
            taken.append(os.open(os.devnull, os.O_RDONLY))
    for _ in range(8):
        print(await start(listen))
        os.close(taken.pop())

(uvloop if sys.argv[1] == "uvloop" else asyncio).run(main(sys.argv[2]))
"""


@pytest.mark.parametrize(
    ("listen", "end"),
    [("0", "tcp/N"), ("tcp://*:0", "tcp/N"), ("ws://*:0", "tcp/N/ws"), ("quic://*:0", "udp/N/quic-v1")],
)
async def test_a_node_listens_on_the_forms_of_the_other_languages(listen: str, end: str) -> None:
    async with septa.Node(listen=listen) as server, septa.Node(listen=None) as client:
        assert re.sub(r"/\d+/", "/N/", server.addresses[0]) == f"/ip4/127.0.0.1/{end}/p2p/{server.peer_id}"
        await client.ping(server.addresses[0])


def test_names_and_zones_are_left_to_the_socket() -> None:
    for host in "", "localhost", "printer.example", "[::]", "[fe80::1%eth0]":
        assert socket_of(f"{host}:7") == (host.strip("[]"), 7, TCP)
    assert socket_of("/ip6/fe80::1%2/tcp/7/") == ("fe80::1%2", 7, TCP)
    assert socket_of("0.0.0.0") == ("0.0.0.0", 4001, TCP)


@pytest.mark.parametrize("listen", ["", "nonsense", "0.0.0.0:65536", "wss://0.0.0.0:443", "/ip4/0.0.0.0/udp/7"])
def test_an_address_that_cannot_be_served_is_refused(listen: str) -> None:
    with pytest.raises(ValueError, match="cannot listen"):
        septa.Node(listen=listen)


async def test_a_server_without_descriptors_warns_once_and_recovers(tmp_path: Path) -> None:
    log = tmp_path / "log"
    with server_process("-c", SERVER_WITH_FEW_FILES, cwd=tmp_path) as (_, address):
        with ExitStack() as clients:
            for _number in range(40):
                clients.enter_context(socket.create_connection(("127.0.0.1", int(address.split("/")[4]))))
            await until(log.read_text)
            await asyncio.sleep(0.3)
        async with septa.Node(listen=None) as client:
            await client.ping(address)
    [warning] = log.read_text().splitlines()
    assert "Too many open files" in warning


def test_a_node_that_listens_on_tcp_holds_one_descriptor() -> None:
    assert output_of("-c", MANY_NODES) == "100\n"


@pytest.mark.parametrize("loop", ["asyncio", "uvloop"])
@pytest.mark.parametrize("listen", ["127.0.0.1:0", "tcp://*:0", "quic://*:0"])
def test_a_start_without_descriptors_opens_every_listener_or_raises(loop: str, listen: str) -> None:
    unlimited, *outcomes = output_of("-c", START_AT_THE_LIMIT, loop, listen).split()
    assert set(outcomes) == {"EMFILE", unlimited}
