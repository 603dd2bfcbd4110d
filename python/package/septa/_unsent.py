"""Limits the data that a TCP socket holds unsent, so that small messages can pass it in the host."""

import socket
import sys
from asyncio.trsock import TransportSocket
from contextlib import suppress

# Elsewhere, TCP_NOTSENT_LOWAT does not hold back writes. The host then limits its data in flight.
HAS_UNSENT_LIMIT = sys.platform in ("linux", "android")
# Not every build of Python names it.
TCP_NOTSENT_LOWAT = 25
# Shorter writes never change the limit, and should share packets.
MIN_BULK = 1024
# Longer writes fill a buffer of the kernel anyway.
MAX_SEPARATE = 48 * 1024


class UnsentLimit:
    """The limit of one socket. Errors are left to its transport, whose next write has them too."""

    def __init__(self, tcp: TransportSocket) -> None:
        self._tcp = tcp
        # A transport cannot send with flags.
        self._duplicate: socket.socket | None = None
        with suppress(OSError):
            self._duplicate = tcp.dup()
            self._duplicate.setblocking(False)

    def set(self, limit: int) -> None:
        with suppress(OSError):
            self._tcp.setsockopt(socket.IPPROTO_TCP, TCP_NOTSENT_LOWAT, limit)

    def send(self, data: bytes) -> bytes:
        """Send so that the limit applies to the next write, and return the rest. The transport must hold no data.

        Linux checks the limit only when it starts a buffer. Without MSG_EOR, it appends up to 64 KiB to the last one.
        """
        if self._duplicate and len(data) < MAX_SEPARATE:
            with suppress(OSError):
                return data[self._duplicate.send(data, socket.MSG_EOR) :]
        return data

    def close(self) -> None:
        if self._duplicate:
            self._duplicate.close()
