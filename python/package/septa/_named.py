"""The channels, topics, requests and DHTs of a node, by name."""

import asyncio
from typing import Any

from . import events
from ._channel import Channel
from ._dht import Dht
from ._mailboxes import Mailboxes
from ._native import Host
from ._requests import Requests
from ._topic import Topic


class Named:
    """Keeps one object for each name, and passes it the events of the host."""

    def __init__(self, host: Host, mailboxes: Mailboxes) -> None:
        self._host, self._mailboxes = host, mailboxes
        self._channels: dict[str, Channel] = {}
        self._topics: dict[str, Topic] = {}
        self._requests: dict[int, Requests] = {}
        self._dhts: dict[int, Dht] = {}

    def channel(self, name: str) -> Channel:
        """Return the channel `name`."""
        if name not in self._channels:
            self._channels[name] = Channel(self._mailboxes, self._host.channel(name), name)
        return self._channels[name]

    def topic(self, name: str) -> Topic:
        """Return the topic `name`. One that was left is joined again."""
        self._topics = {name: topic for name, topic in self._topics.items() if not topic._closed}
        if name not in self._topics:
            self._topics[name] = Topic(self._mailboxes, self._host.subscribe(name), name)
        return self._topics[name]

    def requests(self, name: str) -> Requests:
        """Return the requests called `name`."""
        if (handle := self._host.requests(name)) not in self._requests:
            self._requests[handle] = Requests(self._mailboxes, self._host, handle, name)
        return self._requests[handle]

    def dht(self, network: str, *, client: bool, store_values: bool) -> Dht:
        """Return the DHT called `network`."""
        handle = self._host.dht(network, client=client, store_values=store_values)
        if handle not in self._dhts:
            self._dhts[handle] = Dht(self._mailboxes, handle, network)
        return self._dhts[handle]

    def tasks(self) -> dict[asyncio.Task[None], str]:
        """Return the running handlers of requests, each with the name of its requests."""
        return {task: requests.name for requests in self._requests.values() for task in requests._tasks.values()}

    def refuse_request_of(self, task: asyncio.Future[Any]) -> None:
        """Refuse the request of a handler that is closing the node. The close would wait for its response."""
        for requests in self._requests.values():
            requests._refuse_request_of(task)

    def cancel_unstarted(self, peer: str) -> None:
        """Cancel the handlers for the requests of `peer` that have not had their first turn."""
        for requests in self._requests.values():
            requests._cancel_unstarted(peer)

    def wake_senders(self, peer: str) -> None:
        """Make the tasks that wait for room in a queue for `peer` check whether it can still be reached."""
        for channel in self._channels.values():
            channel._handle_closed(peer)

    def handle(self, event: events.Event) -> None:
        """Resume the tasks that an event concerns."""
        match event:
            case events.Receivable(handle) if handle in self._requests:
                self._mailboxes.after_events(self._requests[handle]._start_handlers)
            case events.Receivable(handle) if any(topic._handle == handle for topic in self._topics.values()):
                self._mailboxes.wake_topic_readers(handle, 1)
            case events.Receivable(handle):
                # Only a channel can have several readers, and they wake each other.
                self._mailboxes.wake(handle, 1)
            case events.Sendable(handle, peer):
                self._mailboxes.wake((handle, peer))
            case events.Cancelled(request):
                for requests in self._requests.values():
                    requests._handle_cancelled(request)
            case events.Closed(peer=str(peer)):
                self.wake_senders(peer)
            case events.Reserved():
                self._mailboxes.wake(events.Reserved)
            case events.Stopped():
                self._mailboxes.wake_all()
