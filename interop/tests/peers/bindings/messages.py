"""The Python end of messages.rs."""

import asyncio
import sys

import septa


async def upper(request: septa.Message) -> bytes:
    if not request.data:
        reason = "nothing to change"
        raise septa.RequestRefusedError(reason)
    return request.data.upper()


async def main(address: str) -> None:
    async with septa.Node(listen=None) as node:
        channel, requests = node.channel("chat"), node.requests("words")
        requests.serve(upper)
        print(await requests.request(address, b"septum"))
        try:
            await requests.request(address, b"")
        except septa.RequestRefusedError as refusal:
            print(refusal)
        await channel.send(address, bytes(1 << 20))
        print((await channel.recv()).data)
        await channel.send(address, b"bye")


asyncio.run(main(sys.argv[1]))
