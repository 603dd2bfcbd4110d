//! Inbound streams, queued by protocol.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fmt,
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Poll, Waker},
};

use septa_core::{ConnectionId, PeerId, ProtocolId, connection::codes, machine::AcceptError};

use super::{NodeLimits, shared::NodeShared};
use crate::connection::Stream;

/// A stream that a peer opened.
#[derive(Debug)]
#[non_exhaustive]
pub struct InboundStream {
    /// The peer.
    pub peer: PeerId,
    /// The connection that carries it.
    pub connection: ConnectionId,
    /// The stream, with the protocol negotiated.
    pub stream: Stream,
}

/// The inbound streams of one protocol.
///
/// Dropping this stops serving the protocol and resets the streams that wait.
pub struct IncomingStreams {
    node: Arc<NodeShared>,
    protocol: ProtocolId,
}

impl IncomingStreams {
    pub(super) fn new(node: &Arc<NodeShared>, protocol: ProtocolId) -> Result<Self, AcceptError> {
        node.incoming.add(&protocol)?;
        let streams = Self { node: node.clone(), protocol };
        streams.node.serve_incoming();
        Ok(streams)
    }

    /// The protocol.
    pub fn protocol(&self) -> &ProtocolId {
        &self.protocol
    }

    /// Waits for the next stream. `None` once the node has shut down. Dropping the future loses nothing.
    ///
    /// The node already knows the stream's connection, so its peer is connected unless that is closing.
    pub async fn next(&mut self) -> Option<InboundStream> {
        poll_fn(|cx| {
            let Backlogs { of, held, closed } = &mut *self.node.incoming.lock();
            let Some(backlog) = of.get_mut(&self.protocol) else { return Poll::Ready(None) };
            let first = backlog.waiting.iter().position(|inbound| *closed || !held.contains(&inbound.connection));
            match first.and_then(|index| backlog.waiting.remove(index)) {
                Some(inbound) => Poll::Ready(Some(inbound)),
                None if *closed => Poll::Ready(None),
                None => {
                    backlog.waker = Some(cx.waker().clone());
                    Poll::Pending
                }
            }
        })
        .await
    }
}

impl Drop for IncomingStreams {
    fn drop(&mut self) {
        let backlog = self.node.incoming.lock().of.remove(&self.protocol);
        drop(backlog);
        self.node.serve_incoming();
    }
}

impl fmt::Debug for IncomingStreams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "IncomingStreams({})", self.protocol)
    }
}

/// The streams that wait for the application to accept them.
pub(crate) struct Incoming {
    max_waiting: usize,
    max_waiting_per_connection: usize,
    backlogs: Mutex<Backlogs>,
    /// Held while the served protocols are read and applied.
    ///
    /// Otherwise concurrent changes could leave an outdated list in place.
    serving: Mutex<()>,
}

#[derive(Default)]
struct Backlogs {
    of: BTreeMap<ProtocolId, Backlog>,
    /// Connections that the core has seen neither ready nor closing. Their streams stay in the backlogs.
    held: BTreeSet<ConnectionId>,
    closed: bool,
}

#[derive(Default)]
struct Backlog {
    waiting: VecDeque<InboundStream>,
    waker: Option<Waker>,
}

impl Incoming {
    pub(super) fn new(limits: NodeLimits) -> Self {
        Self {
            max_waiting: limits.max_waiting_streams,
            max_waiting_per_connection: limits.max_waiting_streams_per_connection,
            backlogs: Mutex::default(),
            serving: Mutex::default(),
        }
    }

    fn add(&self, protocol: &ProtocolId) -> Result<(), AcceptError> {
        let mut backlogs = self.lock();
        if backlogs.closed {
            return Err(AcceptError::ShutDown);
        }
        if backlogs.of.contains_key(protocol) {
            return Err(AcceptError::Taken { protocol: protocol.clone() });
        }
        backlogs.of.insert(protocol.clone(), Backlog::default());
        Ok(())
    }

    pub(super) fn protocols(&self) -> Vec<ProtocolId> {
        self.lock().of.keys().cloned().collect()
    }

    /// Queues a stream, unless its protocol is no longer served or too many streams wait.
    pub(crate) fn offer(&self, protocol: &ProtocolId, connection: ConnectionId, peer: PeerId, mut stream: Stream) {
        let mut backlogs = self.lock();
        let is_held = backlogs.held.contains(&connection);
        let Some(backlog) = backlogs.of.get_mut(protocol) else {
            drop(backlogs);
            return stream.reset(codes::stream::RESOURCE_LIMIT);
        };
        if !self.has_room(backlog, connection) {
            drop(backlogs);
            return stream.defer_or_reset();
        }

        backlog.waiting.push_back(InboundStream { peer, connection, stream });
        let waker = backlog.waker.take_if(|_| !is_held);
        drop(backlogs);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Keeps the streams of a new connection from the application until [`release`](Self::release).
    pub(super) fn hold(&self, connection: ConnectionId) {
        self.lock().held.insert(connection);
    }

    pub(super) fn release(&self, connection: ConnectionId) {
        let mut backlogs = self.lock();
        if !backlogs.held.remove(&connection) {
            return;
        }

        let has_stream =
            |backlog: &&mut Backlog| backlog.waiting.iter().any(|inbound| inbound.connection == connection);
        let wakers: Vec<Waker> =
            backlogs.of.values_mut().filter(has_stream).filter_map(|backlog| backlog.waker.take()).collect();
        drop(backlogs);
        for waker in wakers {
            waker.wake();
        }
    }

    fn has_room(&self, backlog: &Backlog, connection: ConnectionId) -> bool {
        let same = || backlog.waiting.iter().filter(|inbound| inbound.connection == connection).count();
        backlog.waiting.len() < self.max_waiting && same() < self.max_waiting_per_connection
    }

    /// Ends all queues because the node shuts down.
    pub(super) fn close(&self) {
        let mut backlogs = self.lock();
        backlogs.closed = true;
        let wakers: Vec<Waker> = backlogs.of.values_mut().filter_map(|backlog| backlog.waker.take()).collect();
        drop(backlogs);
        for waker in wakers {
            waker.wake();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Backlogs> {
        self.backlogs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl NodeShared {
    /// Applies the current list of served protocols.
    fn serve_incoming(&self) {
        let _serving = self.incoming.serving.lock().unwrap_or_else(PoisonError::into_inner);
        self.endpoint.serve(self.incoming.protocols());
    }
}
