//! Events of a connection and the bounded queue that holds them.

use alloc::collections::VecDeque;

use super::RefuseReason;
use crate::{PeerId, room, yamux::StreamId};

/// Reports that an operation became possible. Events never carry payload.
///
/// # Arming rule
///
/// A call that cannot proceed arms an event, which is emitted exactly once when the condition changes:
///
/// * [`Readable`](Event::Readable) and [`Writable`](Event::Writable), after a call returned `Blocked`. `Readable` is
///   also armed for the first data of a stream.
/// * [`Incoming`](Event::Incoming), initially and after [`accept`](super::Connection::accept) returned `None`.
/// * [`OpenUnblocked`](Event::OpenUnblocked), after [`open`](super::Connection::open) was blocked or called too early.
/// * [`HandshakeReadable`](Event::HandshakeReadable), initially and after
///   [`handshake_recv`](super::Connection::handshake_recv) returned `None`.
///
/// A queued event is withdrawn if its call returns `Blocked` again. The queue is therefore bounded by the number of
/// streams, and no wake-up is lost.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Event {
    /// Noise has authenticated the peer. With manual admission, call [`admit`](super::Connection::admit) or
    /// [`deny`](super::Connection::deny) now.
    Secured {
        /// The authenticated peer.
        peer: PeerId,
    },
    /// Streams can be opened. An application handshake starts now; until it is done, only ping and identify can be used
    /// beside it.
    Open,
    /// [`handshake_recv`](super::Connection::handshake_recv) will return a message.
    HandshakeReadable,
    /// Both applications have accepted each other, so streams of any protocol can be opened. Emitted at most once;
    /// directly after `Open` if the handshake is automatic.
    Ready,
    /// [`accept`](super::Connection::accept) will return a stream.
    Incoming,
    /// The peer agreed on the protocol of a stream that this end opened.
    Negotiated {
        /// The stream.
        id: StreamId,
    },
    /// The peer did not agree on a protocol. The stream is unusable; release it.
    Refused {
        /// The stream.
        id: StreamId,
        /// Why it was refused.
        reason: RefuseReason,
    },
    /// A read will return data, the end of the stream or an error.
    Readable {
        /// The stream.
        id: StreamId,
    },
    /// At least half of the send quota is free, or writing fails now.
    Writable {
        /// The stream.
        id: StreamId,
    },
    /// [`open`](super::Connection::open) may succeed again, or fails now for another reason.
    OpenUnblocked,
    /// The connection has closed and the transport can be dropped. Emitted exactly once, as the last event.
    Closed,
    /// The dialer of a QUIC connection has another address. A listener has validated it. A dialer only knows that the
    /// listener has challenged its path, which a forged packet can cause, too.
    Migrated,
}

const _: () = assert!(size_of::<Event>() <= 64);

/// Capacity that an empty queue keeps, so that a busy connection does not allocate for each event and an idle one stays
/// small.
const IDLE_CAPACITY: usize = 16;

/// The events that the driver has not polled yet.
///
/// The queue needs no limit of its own. `Incoming`, `OpenUnblocked` and `HandshakeReadable` have a [`Wake`] each, and
/// the connection's other events are in it once. Each stream has at most one event of each kind here, and releasing
/// the stream removes them.
#[derive(Debug, Default)]
pub(super) struct Events {
    queue: VecDeque<Event>,
    /// `Closed` was taken: nothing follows it.
    over: bool,
}

/// The arming rule for one condition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Wake {
    /// No call is blocked.
    Idle,
    /// A call returned `Blocked`; the next change of the condition queues an event.
    Armed,
    /// The event is in the queue.
    Queued,
    /// The event is in the queue, but a call returned `Blocked` after it was queued. If the condition does not change
    /// again before its turn, it is dropped.
    Overtaken,
}

impl Wake {
    /// A call returned `Blocked`.
    pub(super) fn arm(&mut self) {
        *self = match *self {
            Self::Idle | Self::Armed => Self::Armed,
            Self::Queued | Self::Overtaken => Self::Overtaken,
        };
    }

    /// Records that the condition changed. Returns true if an event must be queued.
    pub(super) fn wake(&mut self) -> bool {
        let armed = *self == Self::Armed;
        if matches!(self, Self::Armed | Self::Overtaken) {
            *self = Self::Queued;
        }
        armed
    }

    /// Consumes the event at the front of the queue. Returns false if it is outdated.
    pub(super) fn take(&mut self) -> bool {
        let overtaken = *self == Self::Overtaken;
        *self = if overtaken { Self::Armed } else { Self::Idle };
        !overtaken
    }
}

impl Event {
    /// The stream that the event is about.
    #[inline]
    pub(crate) fn stream(&self) -> Option<StreamId> {
        match self {
            Self::Negotiated { id } | Self::Refused { id, .. } | Self::Readable { id } | Self::Writable { id } => {
                Some(*id)
            }
            _ => None,
        }
    }
}

impl Events {
    pub(super) fn push(&mut self, event: Event) {
        match self.queue.back() {
            _ if self.over => {}
            Some(Event::Closed) => self.queue.insert(self.queue.len().saturating_sub(1), event),
            _ => room::push_back(&mut self.queue, event),
        }
    }

    /// Queues an event, unless it is queued already.
    pub(super) fn push_once(&mut self, event: Event) {
        if !self.queue.contains(&event) {
            self.push(event);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(super) fn pop(&mut self) -> Option<Event> {
        let event = self.queue.pop_front()?;
        self.over |= event == Event::Closed;
        // After these events, a connection may stay idle for a long time.
        self.shrink(if let Event::Open | Event::Ready = event { 0 } else { IDLE_CAPACITY });
        Some(event)
    }

    /// Frees an empty queue that has room for more than `kept` events.
    fn shrink(&mut self, kept: usize) {
        if self.queue.is_empty() && self.queue.capacity() > kept {
            self.queue = VecDeque::new();
        }
    }

    /// Removes the `Readable` of a stream that has nothing more to read.
    pub(super) fn remove_readable(&mut self, ended: StreamId) {
        self.queue.retain(|event| !matches!(event, Event::Readable { id } if *id == ended));
    }

    /// Removes the events of a stream that the application has released.
    pub(super) fn remove_stream(&mut self, gone: StreamId) {
        self.queue.retain(|event| match event {
            Event::Negotiated { id } | Event::Refused { id, .. } | Event::Readable { id } | Event::Writable { id } => {
                *id != gone
            }
            _ => true,
        });
        self.shrink(IDLE_CAPACITY);
    }

    pub(super) fn memory_used(&self) -> usize {
        self.queue.capacity().saturating_mul(size_of::<Event>())
    }
}
