"""Applies the chosen congestion control to TCP sockets."""

import logging
import socket
from asyncio.trsock import TransportSocket
from contextlib import suppress

log = logging.getLogger("septa")

MAX_NAME_LEN = 16


class Congestion:
    """The algorithm of a node. If the system refuses it, sockets keep theirs, and one warning is logged."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._has_warned = False

    def apply(self, tcp: TransportSocket) -> None:
        """Set the algorithm of a connected socket. Earlier, Linux would replace it with that of the route."""
        cause = self._set_option(tcp)
        if cause and not self._has_warned:
            self._has_warned = True
            log.warning("TCP keeps the system's congestion control: %s", cause)

    def _set_option(self, tcp: TransportSocket) -> str | None:
        name = self._name
        option = getattr(socket, "TCP_CONGESTION", None)
        if option is None:
            return f"this system cannot set {name} on a socket; use QUIC"

        allow = f"add {name} to the sysctl net.ipv4.tcp_allowed_congestion_control"
        try:
            tcp.setsockopt(socket.IPPROTO_TCP, option, name.encode())
        except FileNotFoundError:
            return f"the kernel has not loaded {name}; use QUIC, or as root run `modprobe tcp_{name}` and {allow}"
        except PermissionError:
            # A route that locks its algorithm refuses even that one.
            with suppress(OSError):
                if tcp.getsockopt(socket.IPPROTO_TCP, option, MAX_NAME_LEN).split(b"\0")[0] == name.encode():
                    return None
            unlock = "remove any `congctl lock` from the route"
            return f"the kernel does not permit {name}; use QUIC, or as root {allow} and {unlock}"
        except OSError as error:
            return f"this system cannot set {name} on a socket ({error}); use QUIC"
        return None
