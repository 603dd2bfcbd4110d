"""Gossipsub for peer.py, with the options and commands of interop/README.md."""

from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from hashlib import sha256

import trio
from libp2p.abc import IHost, ISubscriptionAPI
from libp2p.peer.id import ID
from libp2p.pubsub import pubsub
from libp2p.pubsub.gossipsub import PROTOCOL_ID_V11, PROTOCOL_ID_V12, PROTOCOL_ID_V13, GossipSub
from libp2p.pubsub.mcache import MessageCache
from libp2p.tools.anyio_service import background_trio_service

ARCHIVE_HEARTBEATS = 120
QUEUE_LENGTH = 1024


class Meshless(GossipSub):
    """Passes messages on only when asked by IWANT."""

    async def send_recent_messages(self, peer_id: ID, topic: str) -> None:
        """The base class sends its whole cache to each new subscriber."""

    async def flush_pending_messages(self, peer_id: ID) -> None:
        """The base class keeps messages for peers that have not subscribed yet."""


class Gossip:
    def __init__(self, host: IHost, options: list[str]) -> None:
        meshless = "meshless" in options
        # Versions and degrees have no defaults, and the default heartbeat is two minutes. These are the spec's.
        self.router = (Meshless if meshless else GossipSub)(
            [PROTOCOL_ID_V11] if "v1.1" in options else [PROTOCOL_ID_V13, PROTOCOL_ID_V12, PROTOCOL_ID_V11],
            degree=6,
            degree_low=0 if meshless else 4,
            degree_high=12,
            heartbeat_interval=1,
            adaptive_gossip_enabled=not meshless,
        )
        if "archive" in options:
            self.router.mcache = MessageCache(ARCHIVE_HEARTBEATS, ARCHIVE_HEARTBEATS)
            self.router.spam_protection_enabled = False
            pubsub.SUBSCRIPTION_CHANNEL_SIZE = QUEUE_LENGTH
        if "long-backoff" in options:
            self.router.prune_back_off = 600
        if "unsigned" in options:
            self.pubsub = pubsub.Pubsub(
                host,
                self.router,
                strict_signing=False,
                msg_id_constructor=lambda message: sha256(message.data).digest(),
            )
        else:
            self.pubsub = pubsub.Pubsub(host, self.router)
        self.received: defaultdict[str, list[str]] = defaultdict(list)

    @asynccontextmanager
    async def run(self) -> AsyncIterator[None]:
        async with (
            background_trio_service(self.pubsub),
            background_trio_service(self.router),
            trio.open_nursery() as self.readers,
        ):
            await self.pubsub.wait_until_ready()
            yield
            self.readers.cancel_scope.cancel()

    async def collect(self, topic: str, subscription: ISubscriptionAPI) -> None:
        async for message in subscription:
            author = ID(message.from_id) if message.signature else ""
            self.received[topic].append(f"{message.data.decode().rstrip('.')}:{len(message.data)}@{author}")

    async def command(self, words: list[str]) -> str:
        match words:
            case ["subscribe", topic]:
                self.readers.start_soon(self.collect, topic, await self.pubsub.subscribe(topic))
            case ["unsubscribe", topic]:
                await self.pubsub.unsubscribe(topic)
            case ["prune", topic, peer]:
                # As its heartbeat prunes a mesh that is too large. That sets no backoff here, so grafting must stop.
                self.router.degree_low, self.router.adaptive_gossip_enabled = 0, False
                self.router.mesh[topic].remove(ID.from_string(peer))
                await self.router.emit_prune(topic, ID.from_string(peer), do_px=False, is_unsubscribe=False)
            case ["publish", topic, *messages]:
                for text, length in (message.split(":") for message in messages):
                    await self.pubsub.publish(topic, text.ljust(int(length), ".").encode())
            case ["received", topic]:
                return " ".join(self.received[topic])
            case ["subscribers", topic]:
                return " ".join(map(str, self.pubsub.peer_topics.get(topic, ())))
            case ["mesh", topic]:
                return " ".join(map(str, self.router.mesh.get(topic, ())))
            case ["version", peer]:
                return self.router.peer_protocol.get(ID.from_string(peer), "")
            case _:
                raise ValueError(f"unknown command: {words}")
        return ""
