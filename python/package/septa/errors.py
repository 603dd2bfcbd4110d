"""Failures of peers and of the network. Wrong calls raise ValueError, TypeError or RuntimeError instead."""

__all__ = [
    "ClosedError",
    "ConnectionLostError",
    "DhtError",
    "DialError",
    "Error",
    "RequestRefusedError",
    "RequestTimeoutError",
    "ShutdownDialError",
    "ShutdownError",
    "StreamRefusedError",
    "StreamResetError",
    "UndeliveredError",
]


class Error(ConnectionError):
    """The base of all errors here. Its text names the cause.

    After a request, `is_unhandled` is true if the peer's program has certainly not seen it. Otherwise it may have.
    """

    is_unhandled: bool = False
    _is_at_deadline = False


class DialError(Error):
    """No connection to the peer could be made."""

    is_unhandled = True


class ConnectionLostError(Error):
    """The connection to the peer has ended, or there is none."""


class ClosedError(Error, BrokenPipeError):
    """The program has finished or closed the stream, left the topic, or closed the node."""


class StreamRefusedError(Error, ConnectionRefusedError):
    """The peer did not agree on the protocol of a stream or a request, usually because it does not serve it."""


class StreamResetError(Error, ConnectionResetError):
    """The stream was aborted. `code` is the number that was given to `reset`; 0 if the peer sends none."""

    def __init__(self, message: str, code: int = 0) -> None:
        super().__init__(message)
        self.code = code


class RequestRefusedError(Error):
    """The peer has refused a request, and the text is its reason. A handler raises this to refuse one.

    A refusal that a handler has received from another peer counts as an ordinary failure of that handler. Its reason
    may be private, and its caller could take "overloaded" to mean that repeating the request is safe.
    """

    _is_received = False


class RequestTimeoutError(Error, TimeoutError):
    """The peer has not answered a request in time. Unless it `is_unhandled`, the peer may have acted on it."""


class DhtError(Error):
    """A query of the DHT has failed: no server has responded, too few have the record, or a limit is reached."""


class UndeliveredError(Error):
    """A flush has failed for this number of `messages`, or a topic's reader has missed them.

    After a flush, they may not have arrived, unless they are still queued.
    """

    def __init__(self, message: str, messages: int = 0, is_queued: bool = False) -> None:
        super().__init__(message)
        self.messages = messages
        self.is_queued = is_queued


class ShutdownError(Error):
    """The node has shut down, but work was cut off or data may not have arrived. `protocols` names their protocols."""

    def __init__(self, message: str, protocols: frozenset[str] = frozenset()) -> None:
        super().__init__(message)
        self.protocols = protocols


class ShutdownDialError(ShutdownError, DialError):
    """Among the losses of a shutdown are messages for a peer that could not be reached."""

    is_unhandled = False
