"""Serves `reply` of src/exchange.rs with the package `septa`, and closes each stream without waiting for its end."""

import asyncio

import septa

REPLY = bytes(index % 251 for index in range(5000))


async def reply(stream: septa.Stream) -> None:
    await stream.read(1)
    await stream.write(REPLY)
    stream.close()


async def main() -> None:
    async with septa.Node(serve={"/septa-interop/reply/1.0.0": reply}) as node:
        print("listening on", node.addresses[0], flush=True)
        await asyncio.Event().wait()


asyncio.run(main())
