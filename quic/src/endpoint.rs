//! The QUIC side of one UDP socket.

use std::{
    collections::VecDeque,
    fmt,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::AtomicUsize},
};

use quinn_proto::{DatagramEvent, EcnCodepoint, Incoming, ServerConfig, Transmit};
use septa_core::{
    ExpectedPeer, Identity, Instant, Seed, SeedStream,
    quic::{self, Datagrams, EndpointEvent},
};
use septa_tls::{Tls, quic::parts};

use crate::{
    clock::Clock,
    config, first_packet,
    handshake::Starter,
    keys::{ResetKey, TokenKey},
    pending::{Accepting, Dialing},
    routes::Routes,
    unproven::Unproven,
};

/// The length of a datagram that opens a NAT, as in go-libp2p.
const PUNCH_LEN: usize = 64;

pub(crate) struct Endpoint(Arc<Shared>);

/// What an endpoint shares with its connections. They take its lock only briefly, and it never calls them.
pub(crate) struct Shared {
    pub(crate) tls: Arc<Tls>,
    pub(crate) socket: SocketAddr,
    pub(crate) clock: Arc<Clock>,
    /// For first packets. Each connection gets a copy with its own handshake and limits.
    pub(crate) server: Arc<ServerConfig>,
    /// The unacknowledged data of all connections; see [`SendWindow`](crate::send_window::SendWindow).
    pub(crate) margins_held: Arc<AtomicUsize>,
    state: Mutex<State>,
    /// quinn writes datagrams only to a `Vec`. Connections share one, so that idle ones hold none.
    buffer: Mutex<Vec<u8>>,
}

pub(crate) struct State {
    pub(crate) quinn: quinn_proto::Endpoint,
    pub(crate) routes: Routes,
    pub(crate) unproven: Unproven,
    /// At most one for each datagram since the scheduler's last poll.
    events: VecDeque<Output>,
    noise: SeedStream,
}

enum Output {
    Event(EndpointEvent),
    /// Wrapped only when it is taken, since the wrapper takes the lock when it is dropped.
    Incoming(Box<Incoming>),
}

impl Endpoint {
    pub(crate) fn new(tls: Arc<Tls>, socket: SocketAddr, may_fragment: bool, mut seed: Seed) -> Self {
        let ((identity, provider), clock) = (parts(&tls), Arc::new(Clock::new()));
        let (mut secret, noise) = (seed.secret_stream(), seed.public_stream());
        let starter = Starter::new(tls.clone(), ExpectedPeer::Any, seed.child("unused"));
        let token_key = TokenKey { provider: provider.clone(), secret: secret.next_key().into() };
        let server = config::server(starter, token_key, clock.clone());
        let config = config::endpoint(ResetKey::new(identity, socket), seed.child("connection ids"));
        let quinn = quinn_proto::Endpoint::new(Arc::new(config), None, !may_fragment, Some(secret.next_key()));
        let (routes, unproven, events) = Default::default();
        let state = Mutex::new(State { quinn, routes, unproven, events, noise });
        Self(Arc::new(Shared {
            tls,
            socket,
            clock,
            server: Arc::new(server),
            margins_held: Arc::default(),
            state,
            buffer: Mutex::default(),
        }))
    }
}

impl Shared {
    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the buffer for datagrams, or a new one if another thread has it.
    pub(crate) fn take_buffer(&self) -> Vec<u8> {
        std::mem::take(&mut self.buffer.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn put_buffer(&self, mut buffer: Vec<u8>) {
        buffer.clear();
        *self.buffer.lock().unwrap_or_else(PoisonError::into_inner) = buffer;
    }

    pub(crate) fn describe(&self, transmit: &Transmit) -> Datagrams {
        let mut datagrams = Datagrams::new(self.socket, transmit.destination, transmit.size);
        datagrams.segment_len = transmit.segment_size.unwrap_or(transmit.size);
        (datagrams.local_ip, datagrams.ecn) = (transmit.src_ip, transmit.ecn.map_or(0, |ecn| ecn as u8));
        datagrams
    }

    /// Queues a datagram that belongs to no connection.
    pub(crate) fn reply(&self, state: &mut State, transmit: &Transmit, data: Vec<u8>) {
        state.events.push_back(Output::Event(EndpointEvent::Send(self.describe(transmit), data)));
    }

    fn handle_first_packet(&self, state: &mut State, now: Instant, incoming: Incoming, datagram: &[u8]) {
        let ip = incoming.remote_address().ip();
        if incoming.remote_address_validated() || state.unproven.admit(now, ip, *incoming.orig_dst_cid()) {
            // Checked only within the limits, so that a flood of forged packets costs no decryption.
            if !first_packet::is_authentic(&*self.server.crypto, datagram) {
                return state.quinn.ignore(incoming);
            }
            return state.events.push_back(Output::Incoming(Box::new(incoming)));
        }
        let mut reply = Vec::new();
        match state.quinn.retry(incoming, &mut reply) {
            Ok(transmit) => self.reply(state, &transmit, reply),
            Err(refused) => state.quinn.ignore(refused.into_incoming()),
        }
    }
}

impl quic::Endpoint for Endpoint {
    fn socket(&self) -> SocketAddr {
        self.0.socket
    }

    fn set_listening(&self, is_listening: bool) {
        self.0.lock().quinn.set_server_config(is_listening.then(|| self.0.server.clone()));
    }

    fn handle_datagrams(&self, now: Instant, datagrams: &Datagrams, data: &[u8]) {
        let (shared, Datagrams { remote, local_ip, ecn, .. }) = (&*self.0, *datagrams);
        let (at, ecn, state) = (shared.clock.to_std(now), EcnCodepoint::from_bits(ecn), &mut *shared.lock());
        shared.clock.set(now);
        for data in datagrams.split(data) {
            // Each is copied alone, so that a peer cannot pin a whole batch with one byte of it.
            let mut reply = Vec::new();
            match state.quinn.handle(at, remote, local_ip, ecn, data.into(), &mut reply) {
                Some(DatagramEvent::ConnectionEvent(handle, datagram)) => {
                    let key = state.routes.push(handle, datagram, data.len(), datagrams);
                    state.events.extend(key.map(|key| Output::Event(EndpointEvent::Received(key))));
                }
                Some(DatagramEvent::NewConnection(incoming)) => shared.handle_first_packet(state, now, incoming, data),
                Some(DatagramEvent::Response(transmit)) => shared.reply(state, &transmit, reply),
                None => {}
            }
        }
    }

    fn poll_event(&self) -> Option<EndpointEvent> {
        let output = self.0.lock().events.pop_front()?;
        Some(match output {
            Output::Event(event) => event,
            Output::Incoming(incoming) => EndpointEvent::Incoming(Box::new(Accepting::new(self.0.clone(), *incoming))),
        })
    }

    fn dial(&self, remote: SocketAddr, guest: Option<Arc<Identity>>) -> Box<dyn quic::Pending> {
        Box::new(Dialing { shared: self.0.clone(), remote, guest })
    }

    fn punch(&self, remote: SocketAddr) {
        let (state, mut data) = (&mut *self.0.lock(), vec![0; PUNCH_LEN]);
        state.noise.fill(&mut data);
        // As a long header of an unknown version, so short a datagram is dropped without a stateless reset.
        data[0] |= 0x80;
        let datagrams = Datagrams::new(self.0.socket, remote, PUNCH_LEN);
        state.events.push_back(Output::Event(EndpointEvent::Send(datagrams, data)));
    }
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Endpoint").field("socket", &self.0.socket).finish_non_exhaustive()
    }
}
