"""A stock py-libp2p node that announces its arguments by mDNS. It dials no peer. Run it under interop/netns."""

import sys

import trio
from libp2p import new_host
from multiaddr import Multiaddr


async def main() -> None:
    host = new_host(enable_mDNS=True)
    async with host.run([Multiaddr(address) for address in sys.argv[1:]]):
        print(f"ready {host.get_id()}", flush=True)
        await trio.sleep_forever()


trio.run(main)
