//! A node that is driven directly and takes part in the exchanges of a cluster.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use septa_core::{
    Connection, ConnectionId, Multiaddr, PeerId, SeedStream,
    connection::{CloseReason, Event, ReadError, StreamId, WriteError},
    multiaddr::Transport,
    node::{self, Intent, PeerInfo},
};

use super::super::{
    events::is_false_accusation,
    exchange::{self, EXCHANGE},
    setup::{addr, draw_length, lock},
};
use crate::{
    Referee,
    direct::{Application, Context},
};

/// The interval at which the node starts an exchange and looks up its peers.
const EVERY: Duration = Duration::from_millis(300);
/// The maximum length of an exchange.
const MOST: u64 = 50_000;

/// The state that the nodes of both levels share.
#[derive(Debug, Default)]
pub(super) struct Shared {
    /// The current peer at each place of the cluster.
    pub(super) members: Mutex<BTreeMap<usize, PeerId>>,
    /// The numbers of successful outbound and inbound exchanges of the exchanger, by place.
    finished: Mutex<BTreeMap<usize, [u64; 2]>>,
    /// The local and remote addresses of the exchanger's connections, by known peer.
    connections: Mutex<BTreeMap<PeerId, Vec<(Multiaddr, Multiaddr)>>>,
    /// The exchanger must not start more exchanges.
    pub(super) is_quiet: AtomicBool,
    /// The exchanger must shut down.
    pub(super) is_over: AtomicBool,
}

impl Shared {
    /// Returns the numbers of successful outbound and inbound exchanges with a place.
    pub(super) fn finished(&self, place: usize) -> [u64; 2] {
        lock(&self.finished).get(&place).copied().unwrap_or_default()
    }

    /// Returns the exchanger's connections to a peer, and its number of connected peers.
    pub(super) fn connections(&self, peer: &PeerId) -> (Vec<(Multiaddr, Multiaddr)>, usize) {
        let all = lock(&self.connections);
        (all.get(peer).cloned().unwrap_or_default(), all.values().filter(|to_one| !to_one.is_empty()).count())
    }
}

pub(super) struct Exchanger {
    pub(super) shared: Arc<Shared>,
    pub(super) transport: Transport,
    pub(super) referee: Referee,
    pub(super) rng: SeedStream,
    /// The peers that it stays connected to, by place.
    pub(super) known: BTreeMap<usize, PeerId>,
    pub(super) streams: BTreeMap<(ConnectionId, StreamId), Half>,
    /// The plan corrupts data in transit.
    pub(super) is_tampered: bool,
}

/// The remaining work on a stream.
pub(super) enum Half {
    /// An outbound stream, which sends these bytes and then reads the answer.
    Sending { bytes: Vec<u8>, sent: usize, length: u64, answer: Vec<u8> },
    /// An inbound stream.
    Receiving { head: Vec<u8>, received: u64 },
}

/// The progress of a stream.
enum StreamStep {
    Blocked,
    /// The exchange succeeded.
    Done,
    /// The stream ended early, which is expected under faults.
    Lost,
}

impl Half {
    fn send(key: u64, length: u64) -> Self {
        let mut bytes = [key.to_be_bytes(), length.to_be_bytes()].concat();
        bytes.resize(16 + usize::try_from(length).unwrap_or(0), 0);
        exchange::fill(key, 0, &mut bytes[16..]);
        Self::Sending { bytes, sent: 0, length, answer: Vec::new() }
    }

    fn go_on(&mut self, connection: &mut Connection, id: StreamId, referee: &Referee) -> StreamStep {
        let mut buffer = [0; 16 * 1024];
        if let Self::Sending { bytes, sent, .. } = self {
            while *sent < bytes.len() {
                match connection.stream(id).write(&bytes[*sent..]) {
                    Ok(count) => *sent += count,
                    Err(WriteError::Blocked) => return StreamStep::Blocked,
                    Err(_) => return StreamStep::Lost,
                }
                if *sent == bytes.len() && connection.stream(id).finish().is_err() {
                    return StreamStep::Lost;
                }
            }
        }
        loop {
            let count = match connection.stream(id).read(&mut buffer) {
                Ok(count) => count,
                Err(ReadError::Blocked) => return StreamStep::Blocked,
                Err(_) => return StreamStep::Lost,
            };
            match self {
                Self::Sending { answer, .. } if count > 0 => answer.extend_from_slice(&buffer[..count]),
                Self::Receiving { head, received } if count > 0 => {
                    let of_head = count.min(16 - head.len());
                    head.extend_from_slice(&buffer[..of_head]);
                    if let Some((key, length)) = exchange::read_head(head) {
                        exchange::verify(key, length, *received, &buffer[of_head..count], referee);
                        *received += (count - of_head) as u64;
                    }
                }
                _ => return self.end(connection, id, referee),
            }
        }
    }

    /// Handles the peer's FIN.
    fn end(&self, connection: &mut Connection, id: StreamId, referee: &Referee) -> StreamStep {
        let blame = |what: String| {
            referee.blame(exchange::WHOLE, what);
            StreamStep::Lost
        };
        match self {
            Self::Sending { length, answer, .. } if *answer == length.to_be_bytes() => StreamStep::Done,
            Self::Sending { length, answer, .. } => blame(format!("sent {length} bytes, but the answer is {answer:?}")),
            Self::Receiving { head, received } => match exchange::read_head(head) {
                Some((_, length)) if length == *received => {
                    let mut stream = connection.stream(id);
                    let answered = stream.write(&length.to_be_bytes()).is_ok_and(|count| count == 8);
                    if answered && stream.finish().is_ok() { StreamStep::Done } else { StreamStep::Lost }
                }
                head => blame(format!("received {received} bytes of the exchange {head:?}")),
            },
        }
    }
}

impl Exchanger {
    fn go_on(&mut self, id: ConnectionId, connection: &mut Connection, stream: StreamId) {
        let Some(half) = self.streams.get_mut(&(id, stream)) else { return };
        match half.go_on(connection, stream, &self.referee) {
            StreamStep::Blocked => return,
            StreamStep::Lost => {}
            StreamStep::Done => {
                let way = usize::from(matches!(half, Half::Receiving { .. }));
                let peer = connection.peer();
                let place = self.known.iter().find(|(_, known)| Some(**known) == peer).map(|(place, _)| *place);
                // An unknown peer has restarted with a new identity.
                if let Some(place) = place {
                    lock(&self.shared.finished).entry(place).or_default()[way] += 1;
                }
            }
        }
        connection.stream(stream).release();
        self.streams.remove(&(id, stream));
    }

    /// Updates the address book with the current members.
    fn discover_peers(&mut self, cx: &mut Context<'_>) {
        let now = cx.now();
        for (place, peer) in lock(&self.shared.members).clone() {
            let before = self.known.insert(place, peer);
            if before == Some(peer) {
                continue;
            }
            if let Some(before) = before {
                cx.node().remove_peer(now, before);
            }
            if let Err(error) = cx.node().add_peer(now, peer, &[addr(self.transport, place)], Intent::Persistent) {
                cx.report(format!("the peer cannot be added: {error}"));
            }
        }
    }

    fn tell_connections(&self, cx: &mut Context<'_>) {
        let snapshot = cx.node().debug_snapshot();
        let addrs =
            |peer: &PeerInfo| peer.connections.iter().map(|one| (one.local.clone(), one.remote.clone())).collect();
        *lock(&self.shared.connections) = snapshot.peers.iter().map(|peer| (peer.peer, addrs(peer))).collect();
    }

    fn begin(&mut self, cx: &mut Context<'_>) {
        let (now, key) = (cx.now(), self.rng.next_u64());
        let ids = cx.connections();
        let Some(id) = ids.get(usize::try_from(key).unwrap_or(0) % ids.len().max(1)).copied() else { return };
        let Some(connection) = cx.connection(id).filter(|connection| connection.is_ready()) else { return };
        let Ok(stream) = connection.open(now, &[EXCHANGE]) else { return };
        self.streams.insert((id, stream), Half::send(key, draw_length(&mut self.rng, MOST)));
        self.go_on(id, connection, stream);
    }
}

impl Application for Exchanger {
    fn started(&mut self, cx: &mut Context<'_>) {
        let listeners = Vec::from_iter(cx.listening().iter().map(|addr| self.transport.at(*addr)));
        cx.node().enable_websocket(Default::default());
        cx.node().set_listeners(&listeners);
        self.timer(cx);
    }

    fn node_event(&mut self, cx: &mut Context<'_>, event: node::Event) {
        if let node::Event::Closed { peer, reason: CloseReason::Protocol(broken), .. } = event
            && is_false_accusation(&broken, self.is_tampered)
        {
            cx.report(format!("{peer:?} is accused of breaking a rule: {broken}"));
        }
    }

    fn connection_event(&mut self, _: &mut Context<'_>, id: ConnectionId, connection: &mut Connection, event: Event) {
        match event {
            Event::Incoming => {
                while let Some(stream) = connection.accept() {
                    self.streams.insert((id, stream), Half::Receiving { head: Vec::new(), received: 0 });
                    self.go_on(id, connection, stream);
                }
            }
            Event::Readable { id: stream } | Event::Writable { id: stream } => self.go_on(id, connection, stream),
            Event::Refused { id: stream, .. } => {
                connection.stream(stream).release();
                self.streams.remove(&(id, stream));
            }
            Event::Closed => self.streams.retain(|(of, _), _| *of != id),
            _ => {}
        }
    }

    fn timer(&mut self, cx: &mut Context<'_>) {
        if self.shared.is_over.load(Ordering::Relaxed) {
            return cx.end();
        }
        cx.set_timer(Some(cx.now().saturating_add(EVERY)));
        self.discover_peers(cx);
        self.tell_connections(cx);
        if !self.shared.is_quiet.load(Ordering::Relaxed) {
            self.begin(cx);
        }
    }
}
