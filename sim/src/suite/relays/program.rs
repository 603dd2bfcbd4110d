//! The programs of the relay and its peers, and what the scenario sees of them.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr},
    pin::pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, Waker},
    time::Duration,
};

use septa_core::{
    Identity, Multiaddr, PeerId,
    node::{Backoff, Component, Config, Event, Intent, Path},
};
use septa_driver::{
    Node,
    channel::{Channel, Received},
    nat::RelayConfig,
};

use super::{
    super::{
        coverage,
        setup::{PORT, lock},
    },
    stage::circuit,
};
use crate::suite::security::Security;
use crate::{Boot, Coverage, Referee, Run};

pub(super) const RELAY: usize = 0;

/// Where a peer is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Home {
    Public,
    Usual,
    Carrier,
    /// Filters by address only.
    Lenient,
    Forwarded,
    Symmetric,
}

impl Home {
    pub(super) const ALL: [Self; 6] =
        [Self::Public, Self::Usual, Self::Carrier, Self::Lenient, Self::Forwarded, Self::Symmetric];

    /// The port of a symmetric NAT cannot be known, so the other end must let in any.
    pub(super) fn can_punch(pair: [Self; 2]) -> bool {
        !pair.contains(&Self::Symmetric)
            || pair.iter().any(|home| [Self::Public, Self::Lenient, Self::Forwarded].contains(home))
    }
}

pub(super) struct Network {
    relay: Multiaddr,
    hosts: usize,
    /// The latest node of each place.
    nodes: Mutex<BTreeMap<usize, Node>>,
    /// The messages that each place has received, as the sender's life and a number.
    heard: Mutex<BTreeMap<usize, BTreeSet<[u8; 8]>>>,
    /// No fault is left, so no connection may be lost.
    pub(super) is_calm: Mutex<bool>,
    coverage: Coverage,
    security: Security,
    referee: Referee,
}

/// The same in every life, because the others know it.
fn identity(place: usize) -> Identity {
    Identity::from_ed25519_seed([u8::try_from(place).unwrap_or(u8::MAX); 32])
}

impl Network {
    pub(super) fn new(run: &Run<'_>, relay_ip: IpAddr, hosts: usize) -> Self {
        let relay = run.transport.at((relay_ip, PORT).into());
        let relay = relay.with_peer(identity(RELAY).peer_id()).unwrap_or(relay);
        Self {
            relay,
            hosts,
            nodes: Mutex::default(),
            heard: Mutex::default(),
            is_calm: Mutex::new(false),
            coverage: run.coverage.clone(),
            security: Security::of(run),
            referee: run.simulation.referee(),
        }
    }

    /// The peers, without the relay.
    pub(super) fn nodes(&self) -> impl Iterator<Item = (usize, Node)> + use<> {
        lock(&self.nodes).clone().into_iter().filter(|(place, _)| *place != RELAY)
    }

    pub(super) fn next_place(&self, place: usize) -> usize {
        place % (self.hosts - 1) + 1
    }

    pub(super) fn next_of(&self, place: usize) -> PeerId {
        identity(self.next_place(place)).peer_id()
    }

    pub(super) fn keep_next(&self, place: usize, node: &Node) {
        let next = self.next_of(place);
        if let Err(error) = node.add_peer(next, &[circuit(&self.relay, next)], Intent::Persistent) {
            self.referee.blame("a circuit address can be added", error.to_string());
        }
    }

    /// Returns a check that each peer has received a message since this call.
    pub(super) fn all_hear(&self) -> impl Fn() -> Result<(), String> {
        let count = |place| lock(&self.heard).get(&place).map_or(0, BTreeSet::len);
        let before: Vec<usize> = (0..self.hosts).map(count).collect();
        move || match (1..self.hosts).find(|place| count(*place) == before[*place]) {
            Some(place) => Err(format!("node {} has not", place + 1)),
            None => Ok(()),
        }
    }

    pub(super) fn all_are_reserved(&self) -> Result<(), String> {
        let is_reserved = |node: &Node| {
            matches!(pin!(node.relay_addrs()).poll(&mut Context::from_waker(Waker::noop())), Poll::Ready(Ok(_)))
        };
        let lacking = lock(&self.is_calm).then(|| self.nodes().find(|(_, node)| !is_reserved(node))).flatten();
        lacking.map_or(Ok(()), |(place, _)| Err(format!("node {} has none", place + 1)))
    }

    pub(super) fn shut_down(&self) {
        std::mem::take(&mut *lock(&self.nodes)).into_values().for_each(|node| drop(node.shutdown_on_drop()));
    }
}

pub(super) async fn run(network: Arc<Network>, place: usize, boot: Boot) {
    if let Err(error) = try_run(&network, place, boot).await {
        network.referee.blame("a node starts", error.to_string());
    }
}

async fn try_run(network: &Arc<Network>, place: usize, boot: Boot) -> Result<(), Box<dyn std::error::Error>> {
    let backoff = Backoff { max: Duration::from_secs(30), ..Backoff::default() };
    let builder = Node::builder(identity(place)).config(Config { backoff, ..Config::default() });
    let builder = if place == RELAY {
        let own = RelayConfig::allowing((1..network.hosts).map(|place| identity(place).peer_id()));
        builder.serve_relay(RelayConfig { reservation_duration: Duration::from_secs(60), ..own })
    } else {
        builder.relays([network.relay.clone()])
    };
    let node = builder.connection_config(network.security.config()).build(boot.runtime.clone())?;
    let mut events = node.events();
    lock(&network.nodes).insert(place, node.clone());
    node.bind(&network.security.transport.at((Ipv4Addr::UNSPECIFIED, PORT).into())).await?;
    if place == RELAY {
        return Ok(());
    }
    // Holes are punched with plain TCP, which shares the port.
    if network.security.transport.is_websocket() {
        node.bind(&Multiaddr::from_socket_addr((Ipv4Addr::UNSPECIFIED, PORT).into())).await?;
    }
    network.keep_next(place, &node);
    let channel = node.channel("numbers")?;
    boot.runtime.spawn("receiver", Box::pin(receive(network.clone(), place, channel.clone())));
    boot.runtime.spawn("sender", Box::pin(send(node, network.next_of(place), boot.restarts, channel)));
    while let Some(event) = events.next().await {
        match event {
            Event::PathChanged { path: Path::Direct, .. } => network.coverage.note(coverage::PUNCHED),
            Event::StaysRelayed { .. } => network.coverage.note(coverage::STAYED_RELAYED),
            Event::Recovered { component: Component::Relay(_) } => network.coverage.note(coverage::RESERVED_AGAIN),
            _ => {}
        }
    }
    Ok(())
}

async fn send(node: Node, to: PeerId, life: u32, channel: Channel) {
    for number in (u64::from(life) << 32..).take_while(|_| node.health().is_running) {
        // A full queue loses the message, which is allowed.
        let _ = channel.try_send(to, &number.to_be_bytes()[..]);
        node.runtime().sleep(Duration::from_millis(500)).await;
    }
}

async fn receive(network: Arc<Network>, place: usize, channel: Channel) {
    while let Some(received) = channel.recv().await {
        let Received::Message { body, .. } = received else { continue };
        if !<[u8; 8]>::try_from(&body[..])
            .is_ok_and(|number| lock(&network.heard).entry(place).or_default().insert(number))
        {
            network.referee.blame("a message arrives whole and at most once", format!("node {}: {body:?}", place + 1));
        }
    }
}
