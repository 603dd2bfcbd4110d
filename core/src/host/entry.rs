//! The state that a host keeps for each connection.

use alloc::{boxed::Box, collections::VecDeque};

use bytes::Bytes;

use super::slots::index_of;
use crate::{
    Connection, ConnectionId, Instant,
    connection::{Event, Intake},
    services::Services,
};

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) id: ConnectionId,
    /// Counts connections in the order of their creation. The id of a dial is assigned earlier. Wraps around.
    pub(super) serial: u32,
    pub(super) connection: Connection,
    /// The application's tag for the socket.
    pub(super) tag: u64,
    pub(super) socket: Socket,
    /// Output that the socket did not take. Boxed because it is usually absent.
    pub(super) unsent: Option<Box<Bytes>>,
    /// The deadline in the host's table.
    pub(super) armed: Option<Instant>,
    pub(super) services: Option<Box<Services>>,
    /// Set if the connection counts towards a bounded heap.
    pub(super) intake: Option<Box<Intake>>,
    /// Whether it is in the queue of connections to poll.
    pub(super) is_queued: bool,
    /// Whether streams may be waiting to be accepted.
    pub(super) may_accept: bool,
    /// Whether it is in the queue of closed connections that can still be read.
    pub(super) is_kept: bool,
    pub(super) is_quic: bool,
}

/// The sending side of a socket.
///
/// | from | to | when |
/// |---|---|---|
/// | `Ready` | `Writing` | the caller is given output |
/// | `Writing` | `Stalled` | the output is not fully written by the connection's next turn |
/// | `Writing`, `Stalled` | `Ready` | the output is fully written |
/// | `Stalled` | `Writing` | part of it is written, which restarts the write-stall timer |
/// | `Ready` | `HalfClosed` | the caller is told to half-close the socket |
/// | any | `Closed` | the caller is told to drop the socket |
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Socket {
    Ready,
    Writing,
    Stalled,
    HalfClosed,
    /// A share of a UDP socket, which is never full. It is left only for `Closed`.
    Udp,
    Closed,
}

impl Entry {
    pub(super) fn new(id: ConnectionId, serial: u32, connection: Connection, tag: u64) -> Self {
        Self {
            id,
            serial,
            connection,
            tag,
            socket: Socket::Ready,
            unsent: None,
            armed: None,
            services: None,
            intake: None,
            is_queued: false,
            may_accept: false,
            is_kept: false,
            is_quic: false,
        }
    }

    /// Appends the connection to the queue of those to poll, unless it is already in it.
    #[inline]
    pub(super) fn enqueue(&mut self, queue: &mut VecDeque<u32>) {
        if !self.is_queued {
            self.is_queued = true;
            queue.push_back(index_of(self.id));
        }
    }

    #[inline]
    pub(super) fn may_have_event(&self) -> bool {
        self.may_accept || self.connection.may_have_event()
    }

    /// Whether an event concerns ping or identify. One about a stream is then not for the application.
    #[inline]
    pub(super) fn concerns_services(&self, event: &Event) -> bool {
        self.services.as_ref().is_some_and(|services| services.concerns(event))
    }
}
