//! A rust-libp2p node with relays and hole punching.

#![allow(unreachable_code, reason = "in what `NetworkBehaviour` derives")]

use std::collections::HashMap;

use futures::StreamExt as _;
use libp2p::{
    Multiaddr, PeerId, Stream, StreamProtocol, Swarm, SwarmBuilder, dcutr, identify,
    identity::Keypair,
    multiaddr::Protocol,
    noise, ping, relay,
    swarm::{ConnectionId, NetworkBehaviour, SwarmEvent, behaviour::toggle::Toggle},
    tcp, yamux,
};
use libp2p_stream::Control;
use tokio::sync::{mpsc, watch};

use super::Options;
use crate::{
    commands::{Failure, Node, obey, unknown},
    exchange::{self, ECHO},
};

#[derive(NetworkBehaviour)]
struct Behaviour {
    client: relay::client::Behaviour,
    server: Toggle<relay::Behaviour>,
    dcutr: Toggle<dcutr::Behaviour>,
    identify: identify::Behaviour,
    ping: ping::Behaviour,
    streams: libp2p_stream::Behaviour,
}

#[derive(Default)]
struct State {
    /// The peer of each connection, and whether that is relayed.
    connections: HashMap<ConnectionId, (PeerId, bool)>,
    dial_error: Option<String>,
}

struct Peer {
    dials: mpsc::Sender<Multiaddr>,
    state: watch::Receiver<State>,
    streams: Control,
}

/// Listens on `port`, reserves at the relays, and executes commands until standard input ends.
///
/// # Errors
/// The node cannot start, or standard input cannot be read.
pub async fn run(keypair: Keypair, port: &str, options: Options) -> Result<(), Failure> {
    let id = keypair.public().to_peer_id();
    let mut swarm = SwarmBuilder::with_existing_identity(keypair)
        .with_tokio()
        .with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)?
        .with_quic()
        .with_relay_client(noise::Config::new, yamux::Config::default)?
        .with_behaviour(|keypair, client| Behaviour {
            client,
            server: options.is_relay.then(|| relay::Behaviour::new(id, relay::Config::default())).into(),
            dcutr: options.punches.then(|| dcutr::Behaviour::new(id)).into(),
            identify: identify::Behaviour::new(identify::Config::new("/septa-interop/1.0.0".into(), keypair.public())),
            ping: ping::Behaviour::default(),
            streams: libp2p_stream::Behaviour::new(),
        })?
        .build();

    swarm.listen_on(crate::commands::listen_addr("0.0.0.0", port).parse()?)?;
    // Until the listener is known, a dial does not use its port.
    let addr = next_listen_addr(&mut swarm).await?;
    if options.is_relay {
        swarm.add_external_address(addr.clone());
    }
    for relay in &options.relays {
        swarm.listen_on(relay.parse::<Multiaddr>()?.with(Protocol::P2pCircuit))?;
        next_listen_addr(&mut swarm).await?;
    }

    let mut streams = swarm.behaviour().streams.new_control();
    tokio::spawn(streams.accept(ECHO)?.for_each_concurrent(None, async |(_, mut stream)| {
        if let Err(error) = exchange::answer(&ECHO, &mut stream, &mut 0).await {
            eprintln!("{ECHO}: {error}");
        }
    }));
    let ((dials, to_dial), (changes, state)) = (mpsc::channel(1), watch::channel(State::default()));
    tokio::spawn(drive(swarm, to_dial, changes));
    obey(&Peer { dials, state, streams }, addr.with(Protocol::P2p(id))).await
}

/// Waits for an address that is not loopback.
async fn next_listen_addr(swarm: &mut Swarm<Behaviour>) -> Result<Multiaddr, Failure> {
    loop {
        match swarm.select_next_some().await {
            SwarmEvent::NewListenAddr { address, .. } if !address.to_string().starts_with("/ip4/127.") => {
                return Ok(address);
            }
            SwarmEvent::ListenerClosed { reason, .. } => return Err(format!("{reason:?}").into()),
            _ => {}
        }
    }
}

async fn drive(mut swarm: Swarm<Behaviour>, mut to_dial: mpsc::Receiver<Multiaddr>, state: watch::Sender<State>) {
    loop {
        tokio::select! {
            Some(addr) = to_dial.recv() => {
                let error = swarm.dial(addr).err();
                state.send_modify(|state| state.dial_error = error.map(|error| error.to_string()));
            }
            event = swarm.select_next_some() => state.send_modify(|state| state.note(event)),
        }
    }
}

impl State {
    fn note(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::ConnectionEstablished { peer_id, connection_id, endpoint, .. } => {
                self.connections.insert(connection_id, (peer_id, endpoint.is_relayed()));
            }
            SwarmEvent::ConnectionClosed { connection_id, .. } => _ = self.connections.remove(&connection_id),
            SwarmEvent::OutgoingConnectionError { error, .. } => self.dial_error = Some(error.to_string()),
            SwarmEvent::Behaviour(BehaviourEvent::Dcutr(event)) => eprintln!("{event:?}"),
            _ => {}
        }
    }

    fn path(&self, peer: PeerId) -> Option<&'static str> {
        self.paths(peer).first().copied()
    }

    /// The path of each connection to `peer`, the direct ones first.
    fn paths(&self, peer: PeerId) -> Vec<&'static str> {
        let of_peer = self.connections.values().filter(|(other, _)| *other == peer);
        let mut paths: Vec<_> = of_peer.map(|(_, is_relayed)| if *is_relayed { "relayed" } else { "direct" }).collect();
        paths.sort_unstable();
        paths
    }
}

impl Node for Peer {
    type Stream = Stream;

    async fn dial(&self, addr: &str) -> Result<(), Failure> {
        let addr: Multiaddr = addr.parse()?;
        let Some(Protocol::P2p(peer)) = addr.iter().last() else { return Err(format!("{addr} names no peer").into()) };
        self.dials.send(addr).await?;
        let mut state = self.state.clone();
        let state = state.wait_for(|state| state.path(peer).is_some() || state.dial_error.is_some()).await?;
        state.path(peer).map(drop).ok_or_else(|| state.dial_error.clone().unwrap_or_default().into())
    }

    async fn open(&self, peer: &str, protocol: StreamProtocol) -> Result<Stream, Failure> {
        Ok(self.streams.clone().open_stream(peer.parse()?, protocol).await?)
    }

    async fn execute(&self, words: &[&str]) -> Result<String, Failure> {
        match words {
            ["path", peer] => Ok(self.state.borrow().path(peer.parse()?).unwrap_or("none").to_owned()),
            ["paths", peer] => Ok(self.state.borrow().paths(peer.parse()?).join(" ")),
            _ => Err(unknown(words)),
        }
    }
}
