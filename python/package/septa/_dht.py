"""The DHT of a node, for asyncio."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass

from ._mailboxes import Mailboxes, as_bytes
from ._native import Host


@dataclass(frozen=True, slots=True)
class Contact:
    """A peer that the DHT has found. `Node.connect` takes its id. Only a connection proves one of the addresses."""

    peer_id: str
    addresses: tuple[str, ...]


class Dht:
    """A Kademlia network, from `Node.dht`.

    A key has 1 to 512 bytes; a str stands for its UTF-8. Each coroutine can raise DhtError. At most 32 run at once, and
    further ones wait their turn.
    """

    def __init__(self, mailboxes: Mailboxes, handle: int, network: str) -> None:
        self._mailboxes = mailboxes
        self._handle = handle
        self._network = network
        # Only its holder waits for the host, so that the end of a query wakes one task and not all.
        self._starting = asyncio.Lock()

    async def put(self, key: str | bytes, value: bytes | bytearray | memoryview, *, quorum: int = 1) -> None:
        """Store a value of at most 65 KiB on the closest servers, of which `quorum` others must accept it.

        The node renews up to 1000 values, each until `withdraw` or until a peer has replaced it.
        """
        data = as_bytes(value)
        await self._query(lambda host: host.dht_put(self._handle, encode(key), data, quorum))

    async def get(self, key: str | bytes, *, quorum: int | None = None) -> bytes | None:
        """Return the value that the closest servers have, or None. Any peer may have put it.

        With a `quorum`, stop at so many copies. That is faster, but can miss the latest put.
        """
        results = await self._query(lambda host: host.dht_get(self._handle, encode(key), quorum or 0))
        return results[0][1] if results else None

    async def provide(self, key: str | bytes) -> None:
        """Announce this node as a provider of `key`. It keeps doing so until `withdraw`, also after a failure."""
        await self._query(lambda host: host.dht_provide(self._handle, encode(key)))

    async def find_providers(self, key: str | bytes, enough: int = 20) -> list[Contact]:
        """Return other peers that have announced `key`. Stop at `enough`, or at 100."""
        results = await self._query(lambda host: host.dht_find_providers(self._handle, encode(key), enough))
        return [contact(*result) for result in results]

    async def find_peer(self, peer: str) -> Contact | None:
        """Find a peer by its id and connect to it. Return None if no server knows an address that works."""
        results = await self._query(lambda host: host.dht_find_peer(self._handle, peer))
        return contact(*results[0]) if results else None

    def withdraw(self, key: str | bytes) -> None:
        """Stop renewing the value and the provider record of `key`. Servers keep them for up to 48 hours."""
        self._mailboxes.command().dht_withdraw(self._handle, encode(key))

    def __repr__(self) -> str:
        return f"<septa.Dht {self._network!r}>"

    async def _query(self, start: Callable[[Host], int | None]) -> list[tuple[str, bytes]]:
        with self._mailboxes.calls:
            async with self._starting:
                query = await self._mailboxes.retry((self._handle, None), start)
        try:
            return await self._mailboxes.retry(query, lambda host: host.dht_results(query))
        finally:
            self._mailboxes.command_even_if_closed().close(query)


def encode(key: str | bytes) -> bytes:
    """Return the bytes of a key."""
    return key.encode() if isinstance(key, str) else as_bytes(key)


def contact(peer: str, addresses: bytes) -> Contact:
    """Convert a result of a search for peers."""
    return Contact(peer, tuple(addresses.decode().split()))
