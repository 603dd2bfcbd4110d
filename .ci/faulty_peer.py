"""The peer of .ci/released-faults: it serves the released programs, and is a relay.

With --stop-at, the process stops itself when a connection opens, a request
arrives, or a stream has brought its first bytes. A client is done too soon for a signal
from outside.
"""

import argparse
import asyncio
import json
import logging
import signal
from pathlib import Path

import septa


def stop() -> None:
    """Stop this process until SIGCONT."""
    print("stopping", flush=True)
    signal.raise_signal(signal.SIGSTOP)


class Peer(logging.Handler):
    """Follows the node's log, because `on_event` comes after a ping is answered."""

    def __init__(self, stop_at: str | None) -> None:
        super().__init__()
        self.stop_at = stop_at

    def reach(self, point: str) -> None:
        if point == self.stop_at:
            self.stop_at = None
            stop()

    def emit(self, record: logging.LogRecord) -> None:
        print(record.getMessage(), flush=True)
        if record.getMessage().startswith("Opened("):
            self.reach("opened")

    async def echo(self, stream: septa.Stream) -> None:
        async for chunk in stream:
            self.reach("stream")
            await stream.write(chunk)

    async def add(self, request: septa.Message) -> bytes:
        self.reach("request")
        numbers = json.loads(request.data)
        return str(numbers["a"] + numbers["b"]).encode()

    async def run_job(self, stream: septa.Stream) -> None:
        await stream.read_all()
        self.reach("stream")
        await stream.write_message(b'{"percent":100}')


async def estimate_job(_request: septa.Message) -> bytes:
    return b'{"Ok":1}'


async def answer_on_topic(topic: septa.Topic) -> None:
    async for message in topic:
        await topic.publish(b"heard " + message.data)


async def answer_on_channel(channel: septa.Channel) -> None:
    async for message in channel:
        await channel.send(message.sender, b"heard " + message.data)


async def main(options: argparse.Namespace) -> None:
    peer = Peer(options.stop_at)
    logging.basicConfig(level=logging.INFO, handlers=[peer])

    address = f"/ip4/{options.ip}/tcp/{options.port}"
    node = septa.Node(
        key=septa.load_or_create_key(options.key_file),
        listen=[address, f"{address}/ws"],
        serve={
            "/echo/1": peer.echo,
            "/echo": peer.echo,
            "/example/jobs/run/1": peer.run_job,
        },
        serve_relay=True,
    )
    node.requests("/add/1").serve(peer.add)
    node.requests("/example/jobs/estimate/1").serve(estimate_job)
    topic = node.subscribe("septa-chat")
    channel = node.channel("chat")

    async with node, asyncio.TaskGroup() as tasks:
        print("listening on", node.addresses[0], flush=True)
        tasks.create_task(answer_on_topic(topic))
        tasks.create_task(answer_on_channel(channel))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("key_file", type=Path)
    parser.add_argument("ip")
    parser.add_argument("port")
    parser.add_argument("--stop-at", choices=["opened", "request", "stream"])
    asyncio.run(main(parser.parse_args()))
