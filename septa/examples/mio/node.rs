//! Handles the events of one host.

use std::{collections::BTreeMap, time::Duration};

use septa_core::{
    ConnectionId, Host, Instant, PeerId, Role,
    host::{Event, StreamId},
    node::{self, PeerState},
};

use super::{
    ECHO, HANG_UP, MESSAGE_LEN, VISITORS, VISITS,
    streams::{Asking, Echo, PIECE, Progress, Task},
};

const DEADLINE: Duration = Duration::from_secs(5);

/// The application of one host: it handles the host's events, and shuts the host down when its part is done.
pub(crate) struct Application {
    name: String,
    part: Part,
    streams: BTreeMap<StreamId, Task>,
    /// For the input of all streams.
    buffer: Vec<u8>,
}

enum Part {
    /// Waits until every visitor has connected and disconnected `VISITS` times.
    Listener { gone: usize },
    /// Keeps a connection to the listener.
    Visitor { listener: PeerId, arrivals: usize, states: Vec<(Instant, PeerState)> },
    /// Echoes until it is killed.
    Server,
    /// Times the echoes of `count` messages of `len` bytes, on a single connection.
    Client { len: usize, count: usize, opened: Instant, is_done: bool },
}

impl Application {
    fn new(name: &str, part: Part) -> Self {
        Self { name: name.to_owned(), part, streams: BTreeMap::new(), buffer: vec![0; PIECE] }
    }

    pub(crate) fn server() -> Self {
        Self::new("server", Part::Server)
    }

    pub(crate) fn client(len: usize, count: usize) -> Self {
        Self::new("client", Part::Client { len, count, opened: Instant::EPOCH, is_done: false })
    }

    pub(crate) fn listener() -> Self {
        Self::new("listener", Part::Listener { gone: 0 })
    }

    pub(crate) fn visitor(number: usize, listener: PeerId) -> Self {
        let part = Part::Visitor { listener, arrivals: 0, states: Vec::new() };
        Self::new(&format!("visitor {number}"), part)
    }

    pub(crate) fn handle(&mut self, host: &mut Host, now: Instant, event: Event) {
        match event {
            Event::Node(event) => self.handle_node(host, now, &event),
            Event::Accepted { stream, protocol, .. } if protocol == HANG_UP => {
                // Simulates a network failure: the socket is dropped, and the peer is not told.
                host.handle_failure(now, stream.connection, "the peer has asked for it");
            }
            Event::Accepted { stream, .. } => {
                self.streams.insert(stream, Task::Echo(Echo::default()));
                self.advance(host, now, stream);
            }
            Event::Readable { stream, .. } | Event::Writable { stream, .. } => self.advance(host, now, stream),
            Event::Refused { stream, reason, .. } => panic!("{stream:?} was refused: {reason}"),
            _ => {}
        }
    }

    fn handle_node(&mut self, host: &mut Host, now: Instant, event: &node::Event) {
        let name = &self.name;
        match event {
            node::Event::State { peer, state } => println!("{name}: {} is {state:?}", short(peer)),
            node::Event::Opened { peer, role, endpoints, .. } => {
                println!("{name}: open to {} at {} as {role:?}", short(peer), endpoints.remote);
            }
            node::Event::Closed { reason, .. } => println!("{name}: closed: {reason}"),
            other => println!("{name}: {other:?}"),
        }

        if let node::Event::Closed { connection, .. } = event {
            self.streams.retain(|stream, _| stream.connection != *connection);
            host.forget(*connection);
        }

        match (&mut self.part, event) {
            (Part::Listener { gone }, node::Event::Closed { was_open: true, .. }) => {
                *gone += 1;
                if *gone == VISITORS * VISITS {
                    host.shutdown_gracefully(now, DEADLINE);
                }
            }
            (Part::Visitor { arrivals, .. }, node::Event::Opened { connection, role: Role::Dialer, .. }) => {
                *arrivals += 1;
                self.ask(host, now, *connection, Asking::new(MESSAGE_LEN, 1));
            }
            (Part::Client { len, count, opened, .. }, node::Event::Opened { connection, role: Role::Dialer, .. }) => {
                *opened = now;
                let asking = Asking::new(*len, *count);
                self.ask(host, now, *connection, asking);
            }
            (Part::Client { .. }, node::Event::State { state: PeerState::Backoff, .. }) => {
                host.shutdown_gracefully(now, DEADLINE)
            }
            (Part::Visitor { listener, states, .. }, node::Event::State { peer, state }) if peer == listener => {
                states.push((now, *state));
            }
            _ => {}
        }
    }

    fn ask(&mut self, host: &mut Host, now: Instant, connection: ConnectionId, asking: Asking) {
        // With one protocol to propose, data can be written at once.
        let stream = host.open_on(now, connection, &[ECHO]).expect("it has just opened");
        self.streams.insert(stream, Task::Ask(asking));
        self.advance(host, now, stream);
    }

    /// Continues a stream until it is blocked.
    fn advance(&mut self, host: &mut Host, now: Instant, id: StreamId) {
        let Some(task) = self.streams.get_mut(&id) else { return };
        let Some(mut stream) = host.stream(id) else { return };
        let progress = task.advance(&mut stream, &mut self.buffer);
        if progress == Progress::Blocked {
            return;
        }

        stream.release();
        let Some(Task::Ask(_)) = self.streams.remove(&id) else { return };
        match (&mut self.part, progress) {
            (Part::Visitor { arrivals: VISITS, .. }, Progress::Ended) => {
                println!("{}: leaving", self.name);
                host.shutdown_gracefully(now, DEADLINE);
            }
            (Part::Visitor { .. }, Progress::Ended) => {
                host.open_on(now, id.connection, &[HANG_UP]).expect("it was open a moment ago");
            }
            (Part::Client { len, count, opened, is_done }, Progress::Ended) => {
                let seconds = now.saturating_duration_since(*opened).as_secs_f64();
                println!("echoed {} bytes in {seconds:.6} s", *len * *count);
                *is_done = true;
                host.shutdown_gracefully(now, DEADLINE);
            }
            (Part::Client { .. }, _) => host.shutdown_gracefully(now, DEADLINE),
            _ => {}
        }
    }

    /// Whether this is a client that has not received its whole echo.
    pub(crate) fn is_waiting(&self) -> bool {
        matches!(self.part, Part::Client { is_done: false, .. })
    }

    /// Panics unless all visits have taken place. Call it after the node has shut down.
    pub(crate) fn assert_is_done(&self) {
        match &self.part {
            Part::Listener { gone } => assert_eq!(*gone, VISITORS * VISITS),
            Part::Visitor { arrivals, states, .. } => {
                assert_eq!(*arrivals, VISITS);
                assert!(has_come_back(states), "{}: {states:?}", self.name);
            }
            Part::Server | Part::Client { .. } => {}
        }
        println!("{}: done", self.name);
    }
}

/// Whether the peer was established, lost, dialed after a backoff, and established again.
fn has_come_back(states: &[(Instant, PeerState)]) -> bool {
    let mut states = states.iter();
    [PeerState::Established, PeerState::Backoff, PeerState::Connecting, PeerState::Established]
        .iter()
        .all(|wanted| states.any(|(_, state)| state == wanted))
}

/// Returns the last six characters of a peer id. The first ones are the same for all peers.
fn short(peer: &PeerId) -> String {
    let text = peer.to_string();
    text[text.len().saturating_sub(6)..].to_owned()
}
