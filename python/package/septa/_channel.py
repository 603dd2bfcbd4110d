"""A channel of a node, for asyncio."""

import asyncio
from weakref import WeakValueDictionary

from ._mailboxes import Mailboxes, Receiver, as_bytes
from ._native import peer_id_of


class Channel(Receiver):
    """Messages to and from each peer that has the channel of this name, from `Node.channel`.

    A message arrives whole, at most once, and in order while the connection lasts. `async for message in channel`
    yields those of all peers until the node closes. While none is taken, the senders wait.
    """

    def __init__(self, mailboxes: Mailboxes, handle: int, name: str) -> None:
        super().__init__(mailboxes, handle, name)
        self._turns: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    async def send(self, peer: str, data: bytes | bytearray | memoryview) -> None:
        """Connect to a peer and queue a message of at most 1 MiB for it. Wait while its queue is full.

        Calls for one peer take effect in the order in which they began. One that is cancelled or raises has sent
        nothing. Messages stay queued until the peer opens the channel.
        """
        data, peer_id = as_bytes(data), peer_id_of(peer)
        async with self._turns.setdefault(peer_id, asyncio.Lock()):
            # Also after each wait, which ends if the connection does.
            await self._mailboxes.connect(peer)
            while not self._mailboxes.command().send(self._handle, peer_id, data):
                await self._mailboxes.wait((self._handle, peer_id))
                await self._mailboxes.connect(peer)

    def _handle_closed(self, peer: str) -> None:
        self._mailboxes.wake((self._handle, peer))
