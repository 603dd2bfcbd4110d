"""Clients that do not listen share a topic through one server. Each has a process of its own."""

import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

PEER = Path(__file__).with_name("hub_peer.py")
# A mesh holds 12.
CLIENTS = 20
MESSAGES = 3


def tell(process: subprocess.Popen[str], line: object) -> None:
    print(line, file=process.stdin, flush=True)


def next_line(process: subprocess.Popen[str]) -> str:
    assert process.stdout
    return process.stdout.readline().strip()


def test_every_subscriber_gets_every_message() -> None:
    def start(*arguments: object) -> subprocess.Popen[str]:
        command = [sys.executable, str(PEER), *map(str, arguments)]
        process = stack.enter_context(
            subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        )
        stack.callback(process.kill)
        return process

    total = (CLIENTS - 1) * MESSAGES
    with ExitStack() as stack:
        hub = start("tcp://127.0.0.1:0")
        address = next_line(hub)
        clients = [start(address, number, MESSAGES, total) for number in range(CLIENTS)]
        tell(hub, CLIENTS)
        assert next_line(hub) == "all have joined"

        for client in clients:
            tell(client, "publish")
        assert [next_line(client) for client in clients] == [str(total)] * CLIENTS

        for process in *clients, hub:
            process.communicate()
            assert process.returncode == 0
