//! Inbound streams, queued by protocol.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fmt,
    future::poll_fn,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Waker},
};

use septa_core::{ConnectionId, PeerId, ProtocolId, connection::codes, machine::AcceptError, node::Event};

use super::{Node, NodeLimits, accept_queue::AcceptQueue, shared::NodeShared};
use crate::{budget::Budget, connection::Stream, lease::Lease};

/// Maximum number of protocols that are remembered after their service has ended. Stops an application that serves ever
/// new names from filling memory.
const MAX_FORMER: usize = 64;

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
    budget: Budget,
    lease: Lease,
    /// Whether the application takes the streams itself, without a machine or a handler that the node watches.
    pub(super) is_direct: bool,
}

impl IncomingStreams {
    pub(super) fn new(
        node: &Node,
        protocol: ProtocolId,
        is_work: bool,
        is_announced: bool,
    ) -> Result<Self, AcceptError> {
        node.shared.incoming.add(&protocol, is_work, is_announced)?;
        let lease = node.lease.clone();
        let streams = Self { node: node.shared.clone(), protocol, budget: Budget::default(), lease, is_direct: false };
        streams.node.serve_incoming();
        Ok(streams)
    }

    /// The protocol.
    pub fn protocol(&self) -> &ProtocolId {
        &self.protocol
    }

    /// Waits for the next stream. `None` once the node has shut down. Dropping the future loses nothing.
    ///
    /// Connections with many waiting streams take turns. The node already knows the stream's connection, so its peer is
    /// connected unless that is closing.
    pub async fn next(&mut self) -> Option<InboundStream> {
        poll_fn(|cx| {
            let mut next = self.budget.poll(&*self.node.endpoint.runtime, cx, |cx| self.poll_backlog(cx));
            if let Poll::Ready(Some(inbound)) = &mut next {
                inbound.stream.is_accepted = self.is_direct;
                inbound.stream.lease = self.lease.clone();
            }
            next
        })
        .await
    }

    /// Makes identify list the protocol.
    pub(crate) fn announce(&self) {
        if let Some(backlog) = self.node.incoming.lock().of.get_mut(&self.protocol) {
            backlog.is_announced = true;
        }
        self.node.serve_incoming();
    }

    fn poll_backlog(&self, cx: &Context<'_>) -> Poll<Option<InboundStream>> {
        let Backlogs { of, held, closed, .. } = &mut *self.node.incoming.lock();
        let Some(backlog) = of.get_mut(&self.protocol) else { return Poll::Ready(None) };
        match backlog.waiting.pop(|connection| *closed || !held.contains(connection)) {
            Some(inbound) => Poll::Ready(Some(inbound)),
            None if *closed => Poll::Ready(None),
            None => {
                backlog.waker = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }
}

impl Drop for IncomingStreams {
    fn drop(&mut self) {
        self.node.report_unaccepted(Some(&self.protocol));
        self.node.incoming.remove(&self.protocol);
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
    limits: NodeLimits,
    backlogs: Mutex<Backlogs>,
    /// Held while the served protocols are read and applied.
    ///
    /// Otherwise concurrent changes could leave an outdated list in place.
    serving: Mutex<()>,
    /// Whether a shutdown has begun. Set under the lock of the backlogs, and also read under that of a connection.
    refuses_work: AtomicBool,
}

#[derive(Default)]
struct Backlogs {
    of: BTreeMap<ProtocolId, Backlog>,
    /// Connections that the core has seen neither ready nor closing. Their streams stay in the backlogs.
    held: BTreeSet<ConnectionId>,
    /// Protocols with work for the application that are no longer served, oldest first. A shutdown refuses their
    /// streams, too. As "unsupported", a call would fail for good instead of waiting for the restart.
    former: VecDeque<ProtocolId>,
    closed: bool,
}

struct Backlog {
    waiting: AcceptQueue<InboundStream>,
    waker: Option<Waker>,
    /// Whether each stream is new work for the application.
    is_work: bool,
    /// Whether identify lists the protocol.
    is_announced: bool,
    /// Keeps a drop after the shutdown from reporting the same streams again.
    is_reported: bool,
}

impl Incoming {
    pub(super) fn new(limits: NodeLimits) -> Self {
        Self { limits, backlogs: Mutex::default(), serving: Mutex::default(), refuses_work: AtomicBool::new(false) }
    }

    fn add(&self, protocol: &ProtocolId, is_work: bool, is_announced: bool) -> Result<(), AcceptError> {
        let mut backlogs = self.lock();
        if backlogs.closed {
            return Err(AcceptError::ShutDown);
        }
        if backlogs.of.contains_key(protocol) {
            return Err(AcceptError::Taken { protocol: protocol.clone() });
        }
        backlogs.former.retain(|former| former != protocol);
        let waiting = AcceptQueue::new(&self.limits);
        backlogs
            .of
            .insert(protocol.clone(), Backlog { waiting, waker: None, is_work, is_announced, is_reported: false });
        Ok(())
    }

    fn remove(&self, protocol: &ProtocolId) {
        let mut backlogs = self.lock();
        let Some(mut backlog) = backlogs.of.remove(protocol) else { return };
        if backlog.is_work && backlog.is_announced && protocol.is_listed() {
            if backlogs.former.len() >= MAX_FORMER {
                backlogs.former.pop_front();
            }
            backlogs.former.push_back(protocol.clone());
        }
        let is_refused = backlog.is_work && self.refuses_work();
        drop(backlogs);

        if is_refused {
            for mut inbound in backlog.waiting.take_if(|_| true) {
                inbound.stream.reset(codes::stream::NOT_HANDLED);
            }
        }
    }

    pub(super) fn refuses_work(&self) -> bool {
        self.refuses_work.load(Ordering::SeqCst)
    }

    pub(super) fn protocols(&self) -> Vec<ProtocolId> {
        let backlogs = self.lock();
        let refused = backlogs.former.iter().filter(|_| self.refuses_work());
        let sorted: BTreeSet<_> = backlogs.of.keys().chain(refused).collect();
        sorted.into_iter().cloned().collect()
    }

    fn unannounced(&self) -> Vec<ProtocolId> {
        self.lock().of.iter().filter(|(_, backlog)| !backlog.is_announced).map(|(it, _)| it.clone()).collect()
    }

    /// Queues a stream, unless its protocol is no longer served or too many streams wait.
    pub(crate) fn offer(&self, protocol: &ProtocolId, connection: ConnectionId, peer: PeerId, mut stream: Stream) {
        let mut backlogs = self.lock();
        if self.refuses_work() && backlogs.of.get(protocol).is_none_or(|backlog| backlog.is_work) {
            drop(backlogs);
            return stream.reset(codes::stream::NOT_HANDLED);
        }

        let is_held = backlogs.held.contains(&connection);
        let Some(backlog) = backlogs.of.get_mut(protocol) else {
            drop(backlogs);
            return stream.reset(codes::stream::RESOURCE_LIMIT);
        };
        if !backlog.waiting.has_room(connection) {
            drop(backlogs);
            return stream.defer_or_reset();
        }

        backlog.waiting.push(connection, InboundStream { peer, connection, stream });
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

        let has_stream = |backlog: &&mut Backlog| backlog.waiting.has_stream_of(connection);
        let wakers: Vec<Waker> =
            backlogs.of.values_mut().filter(has_stream).filter_map(|backlog| backlog.waker.take()).collect();
        drop(backlogs);
        for waker in wakers {
            waker.wake();
        }
    }

    /// Resets the waiting streams of the peers that `is_banned` selects. It runs without this lock.
    pub(super) fn drop_banned(&self, is_banned: impl Fn(&PeerId) -> bool) {
        let mut peers = BTreeSet::new();
        for backlog in self.lock().of.values() {
            peers.extend(backlog.waiting.iter().map(|inbound| inbound.peer));
        }
        peers.retain(is_banned);

        let mut dropped = Vec::new();
        for backlog in self.lock().of.values_mut() {
            dropped.extend(backlog.waiting.take_if(|inbound| peers.contains(&inbound.peer)));
        }
        for mut inbound in dropped {
            inbound.stream.reset(codes::stream::NOT_HANDLED);
        }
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
    /// Refuses the streams that would be new work for the application, from now on.
    pub(super) fn refuse_work(&self) {
        let backlogs = self.incoming.lock();
        self.incoming.refuses_work.store(true, Ordering::SeqCst);
        let has_former = !backlogs.former.is_empty();
        drop(backlogs);

        if has_former {
            self.serve_incoming();
        }
    }

    /// Reports the waiting streams whose senders have left data behind, of one protocol or of all.
    pub(super) fn report_unaccepted(&self, only: Option<&ProtocolId>) {
        let mut backlogs = self.incoming.lock();
        let mut waiting = Vec::new();
        for (protocol, backlog) in &mut backlogs.of {
            if backlog.is_work && !backlog.is_reported && only.is_none_or(|only| only == protocol) {
                backlog.is_reported = true;
                waiting.extend(backlog.waiting.iter().map(|it| (it.peer, protocol.clone(), it.stream.orphan_check())));
            }
        }
        drop(backlogs);

        for (peer, protocol, has_orphaned_input) in waiting {
            if has_orphaned_input() {
                // No warning, because any peer can cause this.
                septa_core::log!(DEBUG, "unread stream dropped", peer = peer, protocol = protocol);
                self.announce(&Event::Unread { peer, protocol });
            }
        }
    }

    /// Applies the current list of served protocols.
    fn serve_incoming(&self) {
        let _serving = self.incoming.serving.lock().unwrap_or_else(PoisonError::into_inner);
        self.endpoint.serve(self.incoming.protocols(), self.incoming.unannounced());
    }
}
