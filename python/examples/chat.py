"""Talks with `septa chat` through a relay: publishes the lines of standard input, and prints those of others."""

import asyncio
import signal
import sys

import septa


async def show(topic: septa.Topic) -> None:
    while True:
        try:
            async for message in topic:
                text = message.data.decode(errors="replace")
                # The peer chooses this text, so it must not control the terminal.
                print(f"<{message.sender}>", text if text.isprintable() else ascii(text), flush=True)
        except septa.UndeliveredError as gap:
            print(f"missed {gap.messages} lines", file=sys.stderr)
        else:
            return


async def chat(relay: str, peer: str) -> None:
    async with asyncio.TaskGroup() as tasks, septa.Node(listen=None, relays=[relay]) as node:
        topic = node.subscribe("septa-chat")
        tasks.create_task(show(topic))
        await node.connect(peer)

        while line := await asyncio.to_thread(sys.stdin.buffer.readline):
            await topic.wait_for_peers(1)
            await topic.publish(line.rstrip(b"\r\n"))


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: chat.py RELAY_ADDRESS PEER_ADDRESS")

    # KeyboardInterrupt would wait for the thread that reads the input.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    try:
        asyncio.run(chat(sys.argv[1], sys.argv[2]))
    except* (septa.Error, ValueError) as errors:
        sys.exit(f"error: {errors.exceptions[0]}")
