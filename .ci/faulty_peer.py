"""The peer of .ci/released-faults: it serves the released programs, and is a relay.

With --stop-at, the process stops itself when a connection opens, a request
arrives, or a stream has brought its first bytes. A client is done too soon for a signal
from outside.

With --call, it gives the first peer that connects work, and prints the result.
"""

import argparse
import asyncio
import json
import logging
import signal
from functools import partial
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


async def write_name(name: bytes, stream: septa.Stream) -> None:
    await stream.write(name)


async def respond_with_name(name: bytes, request: septa.Message) -> bytes:
    if request.data == b"never":
        await asyncio.Future()
    return name


async def call(node: septa.Node, peer: str, kind: str) -> None:
    try:
        if kind == "request":
            response = await node.requests("work").request(peer, b"work", timeout=None)
        else:
            async with await node.open(peer, "/work/1") as stream:
                await stream.write(b"work")
                response = await stream.read_all()
        print("response:", response.decode(), flush=True)
    except septa.Error as error:
        print("no response:", error, flush=True)


async def call_first_peer(node: septa.Node, events: asyncio.Queue[septa.events.Event], kind: str) -> None:
    while True:
        event = await events.get()
        if isinstance(event, septa.events.Opened):
            return await call(node, event.peer, kind)


async def answer_on_topic(topic: septa.Topic) -> None:
    async for message in topic:
        await topic.publish(b"heard " + message.data)


async def answer_on_channel(channel: septa.Channel) -> None:
    async for message in channel:
        await channel.send(message.sender, b"heard " + message.data)


async def main(options: argparse.Namespace) -> None:
    peer = Peer(options.stop_at)
    logging.basicConfig(level=logging.INFO, handlers=[peer])

    name = options.key_file.stem.encode()
    address = f"/ip4/{options.ip}/tcp/{options.port}"
    events: asyncio.Queue[septa.events.Event] = asyncio.Queue()
    node = septa.Node(
        key=septa.load_or_create_key(options.key_file),
        listen=[address, f"{address}/ws"],
        serve={
            "/echo/1": peer.echo,
            "/echo": peer.echo,
            "/example/jobs/run/1": peer.run_job,
            "/name/1": partial(write_name, name),
        },
        serve_relay=True,
        on_event=events.put_nowait,
    )
    node.requests("/add/1").serve(peer.add)
    node.requests("/example/jobs/estimate/1").serve(estimate_job)
    node.requests("name").serve(partial(respond_with_name, name))
    topic = node.subscribe("septa-chat")
    channel = node.channel("chat")

    async with node, asyncio.TaskGroup() as tasks:
        print("listening on", node.addresses[0], flush=True)
        tasks.create_task(answer_on_topic(topic))
        tasks.create_task(answer_on_channel(channel))
        if options.call:
            tasks.create_task(call_first_peer(node, events, options.call))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("key_file", type=Path, help="its stem is the peer's name")
    parser.add_argument("ip")
    parser.add_argument("port")
    parser.add_argument("--stop-at", choices=["opened", "request", "stream"])
    parser.add_argument("--call", choices=["request", "stream"])
    asyncio.run(main(parser.parse_args()))
