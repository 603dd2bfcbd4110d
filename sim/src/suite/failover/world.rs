//! The settings of the nodes, the traffic that they send, and the record of its arrival.

use std::{
    collections::BTreeMap,
    error::Error,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use septa_core::{
    Instant, Multiaddr, PeerId, ProtocolId, SeedStream,
    channel::Received,
    connection,
    multiaddr::Transport::{self, Quic, Tcp},
    node::Event,
    requests::RequestError,
};
use septa_nat::RelayConfig;

use super::role::{Role, SERVER_STREAMS};
use crate::{
    Journal, Mapping, NatOptions, Referee, Run,
    report::Level,
    suite::{
        flows::{FlowId, Flows},
        security::Security,
        setup::{PORT, draw, lock},
    },
};

/// The name of the channel and of the requests.
pub(super) const NAME: &str = "sim";
pub(super) const EXCHANGE: ProtocolId = ProtocolId::from_static("/sim/exchange/1");
pub(super) const LISTEN: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), PORT);
/// The interval at which a node takes its commands.
pub(super) const TICK: Duration = Duration::from_millis(500);
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const SHORT_MESSAGE: usize = 100;

pub(super) type Fallible<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// A caller and its callee.
type Pair = (Role, Role);

/// The choices of the seed for one node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Choices {
    pub(super) is_on_host: bool,
    /// The transport of the addresses that it is given. It learns the others from its peers.
    pub(super) transport: Transport,
    /// The mapping of its router, which decides whether holes can be punched. `None` on a public host.
    pub(super) mapping: Option<Mapping>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Command {
    /// Sends a message of this length.
    Send(Role, usize),
    Request(Role),
    /// Sends a request on a stream of its own.
    Exchange(Role),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Traffic {
    Message { from: Role, to: Role },
    Response { from: Role, to: Role },
}

pub(super) struct World {
    pub(super) referee: Referee,
    security: Security,
    peers: [PeerId; 5],
    ips: [IpAddr; 5],
    choices: [Choices; 5],
    flows: Mutex<Flows>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The pairs that have traffic at each tick.
    pairs: Vec<Pair>,
    commands: BTreeMap<Role, Vec<Command>>,
    last_arrivals: BTreeMap<Traffic, Instant>,
    pending_requests: usize,
    visitor_connections: usize,
}

impl World {
    pub(super) fn new(run: &Run<'_>, rng: &mut SeedStream) -> Self {
        let simulation = &run.simulation;
        let mappings = [Mapping::KeepPort, Mapping::PerPort, Mapping::PerDestination];
        let choices = Role::ALL.map(|role| Choices {
            is_on_host: draw(rng, 2) == 0,
            transport: if draw(rng, 3) == 0 { Tcp } else { Quic },
            mapping: match role {
                Role::Relay | Role::Server => None,
                Role::Client | Role::Visitor if draw(rng, 3) == 0 => None,
                _ => Some(mappings[draw(rng, 3) as usize]),
            },
        });

        let mut ips = [LISTEN.ip(); 5];
        for role in Role::ALL {
            let host = role.host().get();
            ips[role as usize] = match choices[role as usize].mapping {
                Some(mapping) => simulation.add_router(NatOptions { mapping, ..NatOptions::default() }, &[host]).ip(),
                None => simulation.make_public(host),
            };
        }

        Self {
            referee: simulation.referee(),
            security: Security::of(run),
            peers: Role::ALL.map(|role| role.identity().peer_id()),
            ips,
            choices,
            flows: Mutex::new(Flows::new(simulation.referee())),
            state: Mutex::default(),
        }
    }

    pub(super) fn peer(&self, role: Role) -> PeerId {
        self.peers[role as usize]
    }

    pub(super) fn choices(&self, role: Role) -> Choices {
        self.choices[role as usize]
    }

    pub(super) fn connection_config(&self, role: Role) -> connection::Config {
        let mut config = self.security.config();
        if role == Role::Server {
            Arc::make_mut(&mut config.yamux).max_streams = SERVER_STREAMS;
        }
        config
    }

    pub(super) fn nat_config(&self, role: Role) -> Fallible<septa_nat::Config> {
        let mut config = septa_nat::Config::default();
        match role {
            Role::Relay => config.serve_relay = Some(RelayConfig::allowing(self.peers)),
            Role::Hidden => config.relays = Some(vec![self.addr(role, Role::Relay)?]),
            _ => {}
        }
        Ok(config)
    }

    /// Returns the peers that a node dials, with the one address that it is given for each.
    pub(super) fn callees(&self, role: Role) -> Fallible<Vec<(PeerId, Multiaddr)>> {
        let server = (self.peer(Role::Server), self.addr(role, Role::Server)?);
        let hidden = self.peer(Role::Hidden);
        let circuit = self.addr(role, Role::Relay)?.to_circuit().ok_or("the relay has no circuit address")?;
        Ok(match role {
            Role::Client => vec![server, (hidden, circuit.with_peer(hidden)?)],
            Role::Visitor => vec![server],
            _ => Vec::new(),
        })
    }

    fn addr(&self, dialer: Role, listener: Role) -> Fallible<Multiaddr> {
        let addr = self.choices(dialer).transport.at((self.ips[listener as usize], PORT).into());
        Ok(addr.with_peer(self.peer(listener))?)
    }

    pub(super) fn set_traffic(&self, pairs: &[Pair]) {
        lock(&self.state).pairs = pairs.to_vec();
    }

    pub(super) fn command(&self, role: Role, command: Command) {
        lock(&self.state).commands.entry(role).or_default().push(command);
    }

    /// Returns the commands for one tick of a node.
    pub(super) fn take_commands(&self, role: Role) -> Vec<Command> {
        let mut state = lock(&self.state);
        let mut commands = state.commands.remove(&role).unwrap_or_default();
        for &(caller, callee) in &state.pairs {
            if role == caller {
                commands.extend([Command::Send(callee, SHORT_MESSAGE), Command::Request(callee)]);
            } else if role == callee {
                commands.push(Command::Send(caller, SHORT_MESSAGE));
            }
        }

        state.pending_requests += commands.iter().filter(|command| !matches!(command, Command::Send(..))).count();
        commands
    }

    /// Enters a message in the ledger. `try_send` returns whether the channel has accepted it.
    pub(super) fn send(&self, from: Role, to: Role, len: usize, try_send: impl FnOnce(PeerId, Vec<u8>) -> bool) {
        let flow = FlowId { place: from as u32, life: 0, to: self.peer(to) };
        let (number, body) = lock(&self.flows).begin(flow, self.peer(from), len);
        let is_accepted = try_send(flow.to, body);
        lock(&self.flows).of(flow).end(number, is_accepted);
        if !is_accepted {
            self.referee.blame("a channel with room accepts a message", format!("from {from:?} to {to:?}"));
        }
    }

    pub(super) fn handle_received(&self, now: Instant, to: Role, received: Received) {
        let Received::Message { peer, body, .. } = received else { return };
        lock(&self.flows).take((self.peer(to), 0), peer, &body);
        if let Some(from) = Role::ALL.into_iter().find(|role| self.peer(*role) == peer) {
            lock(&self.state).last_arrivals.insert(Traffic::Message { from, to }, now);
        }
    }

    pub(super) fn handle_response(&self, now: Instant, from: Role, to: Role, result: Result<Bytes, RequestError>) {
        let mut state = lock(&self.state);
        state.pending_requests -= 1;
        match result {
            Ok(_) => _ = state.last_arrivals.insert(Traffic::Response { from, to }, now),
            Err(error) if to == Role::Visitor => {
                self.referee.blame("no request fails on a connection that stays", error.to_string());
            }
            // A request fails with its connection.
            Err(_) => {}
        }
    }

    pub(super) fn handle_event(&self, journal: &Journal, role: Role, event: &Event) {
        journal.log(Level::Info, &format!("{event:?}"));
        if let (Role::Visitor, Event::Opened { .. }) = (role, event) {
            lock(&self.state).visitor_connections += 1;
        }
    }

    /// Returns the traffic of the selected pairs that has not arrived for the longest time, and its last arrival.
    pub(super) fn stalest(&self, is_selected: impl Fn(Pair) -> bool) -> Option<(Traffic, Instant)> {
        let state = lock(&self.state);
        let expected = state.pairs.iter().filter(|pair| is_selected(**pair)).flat_map(|&(caller, callee)| {
            [
                Traffic::Message { from: caller, to: callee },
                Traffic::Message { from: callee, to: caller },
                Traffic::Response { from: callee, to: caller },
            ]
        });
        let last_arrival = |traffic| state.last_arrivals.get(&traffic).copied().unwrap_or(Instant::EPOCH);
        expected.map(|traffic| (traffic, last_arrival(traffic))).min_by_key(|(_, last)| *last)
    }

    pub(super) fn check_visitor_has_one_connection(&self) -> Result<(), String> {
        match lock(&self.state).visitor_connections {
            1 => Ok(()),
            count => Err(format!("the visitor has opened {count} connections")),
        }
    }

    /// No node restarts or stays away for long, so a channel has no cause to give up a message.
    pub(super) fn check_settled(&self) -> Result<(), String> {
        let state = lock(&self.state);
        if state.pending_requests > 0 || !state.commands.is_empty() {
            return Err(format!("{} requests are pending", state.pending_requests));
        }

        for role in Role::ALL {
            for (_, flow) in lock(&self.flows).sent_by(role as u32, 0) {
                flow.check_settled().map_err(|(_, why)| format!("from {role:?}: {why}"))?;
            }
        }
        Ok(())
    }
}
