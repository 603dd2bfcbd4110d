"""A libp2p node with streams, channels, topics, requests, relays and a DHT. It runs in your own event loop.

    async with septa.Node() as node:
        stream = await node.open(address, "/echo/1")
        await stream.write(b"hello")
        print(await stream.readexactly(5))

`Node` is for asyncio and uvloop. `Host` is the same node without I/O, for any other loop.
"""

from . import events
from ._channel import Channel, Returned
from ._dht import Contact, Dht
from ._handlers import Handler
from ._keys import load_or_create_key
from ._mailboxes import Message
from ._native import Host, __version__
from ._node import Node
from ._requests import RequestHandler, Requests
from ._stream import Stream
from ._topic import Topic
from .errors import (
    ClosedError,
    ConnectionLostError,
    DhtError,
    DialError,
    Error,
    RequestRefusedError,
    RequestTimeoutError,
    ShutdownError,
    StreamRefusedError,
    StreamResetError,
    UndeliveredError,
)

__all__ = [
    "Channel",
    "ClosedError",
    "ConnectionLostError",
    "Contact",
    "Dht",
    "DhtError",
    "DialError",
    "Error",
    "Handler",
    "Host",
    "Message",
    "Node",
    "RequestHandler",
    "RequestRefusedError",
    "RequestTimeoutError",
    "Requests",
    "Returned",
    "ShutdownError",
    "Stream",
    "StreamRefusedError",
    "StreamResetError",
    "Topic",
    "UndeliveredError",
    "__version__",
    "events",
    "load_or_create_key",
]
