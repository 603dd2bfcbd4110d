"""A libp2p node (TCP, Noise, Yamux, ping, identify) that runs in your event loop and starts no runtime of its own.

    async with septa.Node() as node:
        stream = await node.open(address, "/echo/1")
        await stream.write(b"hello")
        print(await stream.read())

`Node` and `Stream` are for asyncio and uvloop. `Host` is the same node without I/O, for any other loop.
"""

from . import events
from ._handlers import Handler
from ._keys import load_or_create_key
from ._native import Host, __version__
from ._node import Node
from ._stream import Stream
from .errors import ClosedError, ConnectionLostError, DialError, Error, StreamRefusedError, StreamResetError

__all__ = [
    "ClosedError",
    "ConnectionLostError",
    "DialError",
    "Error",
    "Handler",
    "Host",
    "Node",
    "Stream",
    "StreamRefusedError",
    "StreamResetError",
    "__version__",
    "events",
    "load_or_create_key",
]
