"""Answers a typed request by sending its value to the caller's own server, through cbor2 in both directions."""

import asyncio

import cbor2
import septa


async def main() -> None:
    async with septa.Node() as node:
        requests = node.requests("/mirror/1")

        async def mirror(request: septa.Message) -> bytes:
            value = cbor2.loads(request.data)
            value.update(data=bytes(value["data"]), members=set(value["members"]), nothing=None)
            # The canonical form has the shortest floats, and the default one has 64 bits.
            response = await requests.request(request.sender, cbor2.dumps(value, canonical=True))
            return cbor2.dumps(cbor2.loads(response))

        requests.serve(mirror)
        print("listening on", node.addresses[0], flush=True)
        await node.serve_forever()


asyncio.run(main())
