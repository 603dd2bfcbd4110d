"""A channel of a node, for asyncio."""

import asyncio
from dataclasses import dataclass
from weakref import WeakValueDictionary

from ._mailboxes import Mailboxes, Receiver, as_bytes
from ._peers import peer_id_of
from .errors import ClosedError, DialError


@dataclass(frozen=True, slots=True)
class Returned:
    """A message for `peer` that a channel has given up. If it `is_in_doubt`, the peer may have taken it."""

    peer: str
    data: bytes
    is_in_doubt: bool


class Channel(Receiver):
    """Messages to and from each peer that has the channel of this name, from `Node.channel`.

    A message reaches the peer's program once and in order, also across reconnects. Otherwise the node logs a warning,
    reports `events.Dropped`, and hands the message back through `take_returned`.

    `async for message in channel` yields those of all peers until the node closes and none is left. While none is
    taken, the senders wait.
    """

    def __init__(self, mailboxes: Mailboxes, handle: int, name: str) -> None:
        super().__init__(mailboxes, handle, name)
        self._turns: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    async def send(self, peer: str, data: bytes | bytearray | memoryview) -> None:
        """Connect to a peer and queue a message of at most `max_message_len` for it. Wait while its queue is full.

        Calls for one peer take effect in the order in which they began. One that is cancelled or raises has sent
        nothing. Messages stay queued until the peer opens the channel, and while a kept peer is away. If that
        peer stays away, the shutdown raises DialError. A cause that will not pass, such as a wrong key, is raised
        here.
        """
        data, peer_id = as_bytes(data), peer_id_of(peer)
        with self._mailboxes.calls:
            async with self._turns.setdefault(peer_id, asyncio.Lock()):
                await self._mailboxes.pace()
                # Also after each wait, which ends if the connection does.
                await self._connect_unless_away(peer)
                while not self._mailboxes.command().send(self._handle, peer_id, data):
                    await self._mailboxes.wait((self._handle, peer_id))
                    await self._connect_unless_away(peer)

    async def flush(self, peer: str) -> None:
        """Wait until the peer's program has taken every message for which `send` has returned.

        Raise UndeliveredError if messages were given up since the last flush, if the peer does not accept the channel,
        or if its release acknowledges nothing. A slow reader is waited for without limit. Cancelling loses nothing.
        """
        mailboxes = self._mailboxes
        await mailboxes.pace()
        flush = mailboxes.command_even_if_closed().flush(self._handle, peer)
        try:
            while mailboxes.command_even_if_closed().receive(flush) is None:
                if mailboxes.has_stopped():
                    raise ClosedError("the node is closed")
                await mailboxes.wait(flush)
        finally:
            mailboxes.host.close(flush)

    def take_returned(self) -> Returned | None:
        """Return the oldest message that the channel has given up, or None. It also works after the node has closed.

        Call it after `events.Dropped` or a failed `flush`. Beyond 32 MiB of such messages, the oldest are discarded.
        """
        returned = self._mailboxes.host.take_returned(self._handle)
        return None if returned is None else Returned(*returned)

    def set_at_least_once(self, enabled: bool = True) -> None:
        """Send the messages in doubt again when their receiver has restarted. It can then get a message twice."""
        self._mailboxes.host.set_at_least_once(self._handle, enabled)

    async def _connect_unless_away(self, peer: str) -> None:
        """Connect, but neither wait nor fail for a kept peer that is away, since the node dials that again."""
        peer = self._mailboxes.peers.shorten(peer)
        if self._mailboxes.peers.is_usable(peer) or self._mailboxes.command()._is_redialing(peer):
            return
        try:
            await self._mailboxes.connect(peer)
        except DialError:
            if not self._mailboxes.command()._is_redialing(peer):
                raise

    def _handle_closed(self, peer: str) -> None:
        self._mailboxes.wake((self._handle, peer))
