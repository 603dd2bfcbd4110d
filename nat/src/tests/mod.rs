//! Unit tests, and the helpers that several of their topics share.

mod addresses;
mod autonat_client;
mod autonat_server;
mod circuits;
mod config;
mod port_map;
mod port_map_input;
mod properties;
mod punches;
mod relay_circuits;
mod relay_reservations;
mod reservations;
mod round_trips;
mod wire;

use alloc::{vec, vec::Vec};
use core::{fmt::Debug, mem, net::SocketAddr, time::Duration};

use septa_core::{
    Multiaddr, ProtocolId,
    machine::{DialogueId, Failure, Protocol, Wish},
    node::{Circuit, CircuitLimit, DialFailure, Dialed, FailedAttempt, Path, Scope},
    protocol::identify::Info,
    testing::swarm::peer_id,
};

use crate::{
    Config, Event, RelayConfig,
    relay::{
        HOP,
        wire::{Answer, Hop, Reservation, Status},
    },
    testing::{
        harness::{Harness, START, State},
        remote::{OUTSIDE, PORT, Remote, relay_addr},
    },
};

/// The smallest step of the clock.
const TICK: Duration = Duration::from_nanos(1);
const HOUR: Duration = secs(3600);
/// The limit of a relay with the default settings.
const LIMIT: CircuitLimit = CircuitLimit { duration: Some(secs(120)), bytes: Some(131_072) };
const VIOLATION: State = State::Failed(Failure::Violation);

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn addr(text: &str) -> SocketAddr {
    text.parse().unwrap()
}

fn multi(addr: SocketAddr) -> Multiaddr {
    Multiaddr::from_socket_addr(addr)
}

fn circuit_addr(relay: usize) -> Multiaddr {
    relay_addr(relay).to_circuit().unwrap()
}

#[track_caller]
fn only<T: Debug>(mut items: Vec<T>) -> T {
    assert_eq!(items.len(), 1, "{items:?}");
    items.remove(0)
}

/// A node that listens on all interfaces.
fn node(config: Config) -> Harness {
    Harness::new(config, &[([0; 4], PORT).into()])
}

fn client(relays: &[usize]) -> Harness {
    node(Config { relays: Some(relays.iter().copied().map(relay_addr).collect()), ..Config::default() })
}

/// A relay whose interface has a public address.
fn server(config: RelayConfig) -> Harness {
    Harness::new(Config { serve_relay: Some(config), ..Config::default() }, &[OUTSIDE])
}

impl Remote {
    fn at(self, addr: SocketAddr) -> Self {
        Self { addr, ..self }
    }

    fn seeing(mut self, observed: SocketAddr) -> Self {
        self.info.get_or_insert_with(Info::default).observed_addr = Some(multi(observed));
        self
    }

    fn serving(mut self, protocol: ProtocolId) -> Self {
        self.info.get_or_insert_with(Info::default).protocols.push(protocol);
        self
    }

    /// Connects the peer through the relay with the number 1.
    fn relayed(self, scope: Scope) -> Self {
        Self { path: Path::Relayed(Circuit { relay: peer_id(1), limit: None, is_restricted: false, scope }), ..self }
    }
}

impl Harness {
    fn take_opened(&mut self) -> Vec<DialogueId> {
        mem::take(&mut self.opened)
    }

    fn take_events(&mut self) -> Vec<Event> {
        mem::take(&mut self.events)
    }

    /// Takes the commands other than pins.
    fn take_commands(&mut self) -> Vec<Wish> {
        self.commands.drain(..).filter(|command| !matches!(command, Wish::Pin(..))).collect()
    }

    fn state(&self, id: DialogueId) -> State {
        self.streams[&id].state
    }

    fn last_sent(&self, id: DialogueId) -> &[u8] {
        self.streams[&id].sent.last().expect("the machine has sent a message")
    }

    /// Passes `time`, and returns the one stream that the machine opens exactly at its end.
    #[track_caller]
    fn opened_after(&mut self, time: Duration) -> DialogueId {
        self.pass(time - TICK);
        assert_eq!(self.opened, [], "a stream is early");
        self.pass(TICK);
        only(self.take_opened())
    }

    /// Ends the dial of a relay.
    fn end_dial(&mut self, addr: Multiaddr, is_reached: bool) {
        let failed = vec![FailedAttempt { addr: addr.clone(), why: DialFailure::Refused }];
        let reached = addr.peer_id().filter(|_| is_reached).into_iter().collect();
        self.call(|nat, now| nat.handle_dialed(now, &Dialed { addr, reached, failed }));
    }

    /// Answers a request for a reservation with one that ends `term` after the start.
    fn grant(&mut self, id: DialogueId, term: Duration, limit: Option<CircuitLimit>) {
        assert_eq!((&self.streams[&id].protocol, Hop::decode(self.last_sent(id))), (&HOP, Ok(Hop::Reserve)));
        let reservation = Some(Reservation { expire: (START + term).as_secs(), addrs: Vec::new() });
        self.send(id, Hop::Status(Answer { reservation, limit, ..Status::OK.into() }).encode());
    }

    /// Connects a relay, which grants a reservation of an hour.
    fn join(&mut self, relay: &Remote, limit: Option<CircuitLimit>) {
        self.connect(relay);
        let request = only(self.take_opened());
        self.grant(request, HOUR, limit);
    }

    /// The answer of the machine's relay.
    fn answer(&self, hop: DialogueId) -> Answer {
        let Ok(Hop::Status(answer)) = Hop::decode(self.last_sent(hop)) else { panic!("the message is no answer") };
        answer
    }

    /// Lets a peer ask the machine's relay for a reservation. Connects it first if necessary.
    fn reserve(&mut self, peer: usize) -> Status {
        let hop = self.request(peer, &Hop::Reserve);
        self.answer(hop).status
    }

    fn request(&mut self, peer: usize, request: &Hop) -> DialogueId {
        if !self.connected.contains(&peer) {
            self.connect(&Remote { local: OUTSIDE, ..Remote::accepted(peer) });
        }
        self.ask(peer, HOP, request.encode())
    }
}
