"""Tells a host the IP addresses of this machine."""

import asyncio
from collections.abc import Callable

from ._handlers import log
from ._native import Host, local_ips

# Seconds between two listings.
INTERVAL = 1


class InterfaceWatch:
    """Lists the addresses until it is closed."""

    def __init__(self, host: Host, poll_soon: Callable[[], None]) -> None:
        self._host = host
        self._poll_soon = poll_soon
        self._list()

    def close(self) -> None:
        """Stop listing."""
        self._timer.cancel()

    def _list(self) -> None:
        try:
            ips = local_ips()
        except OSError as error:
            log.debug("the interfaces cannot be listed: %s", error)
        else:
            self._host.interfaces(ips)
            self._poll_soon()
        self._timer = asyncio.get_running_loop().call_later(INTERVAL, self._list)
