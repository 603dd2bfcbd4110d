"""The programs of the manual, the example, and what help() shows."""

import asyncio
import re
from importlib import resources
from pathlib import Path

import septa
from nodes import EXAMPLE, output_of, server_process

PAGE = (Path(__file__).parents[2] / "docs/embedding/python.md").read_text(encoding="utf-8")
FIRST, SERVER, CLIENT, MESSAGES, DEPLOYED, DHT, WITHOUT_ASYNCIO = re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL)


def test_the_first_program() -> None:
    assert output_of("-X", "dev", "-c", FIRST) == "b'hello'\n"


def test_the_server_and_its_clients(tmp_path: Path) -> None:
    with server_process("-c", SERVER, cwd=tmp_path) as (_, address):
        assert output_of("-c", CLIENT, address).endswith("b'hello'\n")
        assert output_of("-c", WITHOUT_ASYNCIO, address).endswith(" ms\n")


def test_the_program_with_messages() -> None:
    assert output_of("-X", "dev", "-c", MESSAGES) == "b'hi'\nb'6'\nb'hello'\n"


async def test_the_deployed_server_finishes_its_request_at_sigterm(tmp_path: Path) -> None:
    with server_process("-c", DEPLOYED.replace("4001", "0"), cwd=tmp_path) as (server, address):
        async with septa.Node(listen=None) as node:
            call = asyncio.create_task(node.requests("work").request(address, b"job"))
            assert server.stdout
            await asyncio.to_thread(server.stdout.readline)
            server.terminate()
            assert await call == b"done"
        assert await asyncio.to_thread(server.wait) == 0


def test_the_program_with_a_dht() -> None:
    assert output_of("-X", "dev", "-c", DHT) == "b'room 12'\n"


def test_the_example() -> None:
    with server_process(EXAMPLE, "listen") as (_, address):
        assert "echoed 3000000 bytes" in output_of(EXAMPLE, "dial", address, "/echo/1", "1000000", "3")


def test_the_package_is_typed_and_documented() -> None:
    assert (resources.files(septa) / "py.typed").is_file()
    for kind in septa.Host, septa.Node, septa.Stream, septa.Channel, septa.Topic, septa.Requests, septa.Dht:
        assert kind.__doc__
        assert [name for name, item in vars(kind).items() if name[0] != "_" and not item.__doc__] == []
