//! The chat's place in the network: how others can join, why no one is here, and links that outlast the host.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    net::IpAddr,
    time::Duration,
};

use futures_util::FutureExt;
use septa_core::{Instant, Multiaddr, PeerId};
use septa_driver::{
    Node,
    mesh::Mesh,
    node::{Component, Event},
};

use super::person::Person;
use crate::{
    args::{CHAT_TOPIC, ChatArgs},
    own_sockets::{all_addresses, ip_of},
    shell,
};

/// Time without a peer after which the chat explains why.
const EXPLAIN_AFTER: Duration = Duration::from_secs(3);
/// Maximum number of relays that are taken from invitations.
const MAX_BORROWED_RELAYS: usize = 2;
/// Participants are dialed through the relays while the chat has fewer neighbours than this.
const WANTED_NEIGHBOURS: usize = 8;
/// Dials of a participant that is not connected. Stops one without a reservation from causing dials for ever.
const MAX_DIALS: u32 = 3;
/// Time before the second dial; it grows with each. Of two participants, one also waits that long before its first.
const DIAL_GAP: Duration = Duration::from_secs(3);

/// What has become of the other nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Company {
    None,
    Left,
    Lost,
}

pub(super) struct Network {
    node: Node,
    mesh: Mesh,
    topic: String,
    /// The relays of `--relay`, and then the borrowed ones.
    relays: Vec<Multiaddr>,
    borrowed: Vec<Multiaddr>,
    pub(super) has_addresses: bool,
    /// Whether it accepts only certain peers at those addresses.
    names_ids: bool,
    has_mdns: bool,
    has_guests: bool,
    /// Whether the node neither listens nor dials.
    is_closed: bool,
    /// The addresses of the last invitation.
    invited: RefCell<Option<Vec<Multiaddr>>>,
    alone_since: Cell<Instant>,
    explained: RefCell<Option<String>>,
    /// The time of each participant's next dial, and the number of dials so far.
    dials: RefCell<BTreeMap<PeerId, (Instant, u32)>>,
}

/// Returns the relays through which the chat joins others. A reservation there lets the other guests reach it.
pub(super) fn borrowed_relays(args: &ChatArgs) -> Vec<Multiaddr> {
    let mut relays = Vec::<Multiaddr>::new();
    for relay in args.address.iter().filter_map(Multiaddr::relay_addr) {
        if relay.peer_id().is_some()
            && args.relays.relay.iter().chain(&relays).all(|it| it.peer_id() != relay.peer_id())
        {
            relays.push(relay);
        }
    }
    relays.truncate(MAX_BORROWED_RELAYS.saturating_sub(args.relays.relay.len()));
    relays
}

impl Network {
    pub(super) fn new(node: &Node, mesh: &Mesh, args: &ChatArgs) -> Self {
        let borrowed = borrowed_relays(args);
        Self {
            node: node.clone(),
            mesh: mesh.clone(),
            topic: args.topic.clone(),
            relays: [&args.relays.relay[..], &borrowed].concat(),
            borrowed,
            has_addresses: !args.address.is_empty(),
            names_ids: args.address.iter().any(|address| address.peer_id().is_some()),
            has_mdns: !args.no_mdns,
            has_guests: args.ssh.ssh.is_some(),
            is_closed: args.ssh.closes_room(),
            invited: RefCell::default(),
            alone_since: node.runtime().now().into(),
            explained: RefCell::default(),
            dials: RefCell::default(),
        }
    }

    /// Tells the owner of a guest list who else can read the room.
    pub(super) fn audience(&self, maps_ports: bool) -> String {
        let who = match () {
            () if self.is_closed => {
                return "only you and your guests can read this room; no other node can join".into();
            }
            () if maps_ports || !self.relays.is_empty() => "on the Internet who learns its address",
            () if self.has_addresses => "who reaches this node or another of the room",
            () if self.has_mdns => "on this network, or who reaches this node,",
            () if self.listens_only_locally() => "on this machine",
            () => "who reaches this node",
        };
        format!(
            "the guest list restricts only SSH: anyone {who} can read and write in this room without a key; \
             to close it, leave out --open"
        )
    }

    fn listens_only_locally(&self) -> bool {
        self.node.listen_addrs().iter().filter_map(ip_of).all(|ip| ip.is_loopback())
    }

    /// Describes an event of the node, if it concerns the chat.
    pub(super) fn describe(&self, event: Event) -> Option<String> {
        match event {
            // Being the first in a chat is no failure.
            Event::Failing { component: Component::Bootstrap, .. }
            | Event::Recovered { component: Component::Bootstrap }
                if !self.has_addresses =>
            {
                None
            }
            Event::Failing { component: Component::Relay(relay), cause }
                if self.borrowed.iter().any(|it| it.peer_id() == Some(relay)) =>
            {
                Some(format!(
                    "other guests cannot reach you through the relay, so you can lose them when your host leaves: {cause}"
                ))
            }
            // The log prints this for every command.
            Event::Failing { component: Component::Congestion, .. } => None,
            Event::Failing { component, cause } => Some(format!("{component} does not work: {cause}")),
            Event::Recovered { component } => Some(format!("{component} works again")),
            _ => None,
        }
    }

    /// The machine's addresses. `None` if they are unknown.
    async fn ips(&self) -> Option<Vec<IpAddr>> {
        Some(self.node.runtime().interfaces().await.ok()?.into_iter().map(|interface| interface.ip).collect())
    }

    /// Returns the addresses at which the chat can be reached now, those through relays first.
    async fn addresses(&self) -> Vec<Multiaddr> {
        let relayed = self.node.relay_addrs().now_or_never().and_then(Result::ok).unwrap_or_default();
        let own = all_addresses(&self.node).await;
        let ips = self.ips().await;
        // A listener outlasts its address.
        let is_current = |ip: IpAddr| ip.is_loopback() || ips.as_ref().is_none_or(|ips| ips.contains(&ip));
        let mapped = self.node.mapped_addrs().await.unwrap_or_default();
        let is_mapped = |ip: IpAddr| mapped.iter().any(|address| ip_of(address) == Some(ip));
        let own = own.into_iter().filter(|address| ip_of(address).is_some_and(|ip| is_current(ip) || is_mapped(ip)));
        let own = own.filter_map(|address| address.with_peer(self.node.peer_id()).ok());
        relayed.into_iter().chain(own).collect()
    }

    /// Prints the commands with which others can join.
    pub(super) async fn invite(&self, owner: &Person) {
        if !self.is_closed {
            self.print_invitation(owner, "", self.addresses().await);
        }
    }

    fn print_invitation(&self, owner: &Person, lead: &str, addresses: Vec<Multiaddr>) {
        let is_local = |address: &Multiaddr| ip_of(address).is_some_and(|ip| ip.is_loopback());
        let heading = match () {
            () if addresses.is_empty() => {
                "no one can join at present, because this machine has lost the --listen address"
            }
            () if addresses.iter().all(is_local) => "on this machine, others can join by typing:",
            () => "others can join by typing:",
        };
        owner.notice(format_args!("{lead}{heading}"));
        let topic =
            if self.topic == CHAT_TOPIC { String::new() } else { format!(" --topic={}", shell::quoted(&self.topic)) };
        let key = shell::swarm_key_option();
        for address in &addresses {
            owner.notice(format_args!("  septa chat{topic} {address}{key}"));
        }
        self.invited.replace(Some(addresses));
    }

    /// Replaces an invitation that no longer holds, and explains a lack of neighbours.
    pub(super) async fn report(&self, owner: &Person, has_neighbours: bool, company: Company) {
        let now = self.node.runtime().now();
        let mut is_first = false;
        if has_neighbours || self.is_closed {
            self.alone_since.set(now);
            if self.explained.take().is_some() && company == Company::Lost {
                owner.notice("the chat is connected again");
            }
        } else if self.alone_since.get().saturating_add(EXPLAIN_AFTER) <= now {
            let cause = self.why_alone(company).await;
            let before = self.explained.replace(Some(cause.clone()));
            if before.as_ref() != Some(&cause) {
                owner.notice(cause);
            }
            is_first = before.is_none();
        }
        let invited = self.invited.borrow().clone();
        if is_first {
            self.invite(owner).await;
        } else if let Some(invited) = invited {
            let addresses = self.addresses().await;
            if invited.first() != addresses.first() || !invited.iter().all(|address| addresses.contains(address)) {
                self.print_invitation(owner, "the chat's addresses have changed; ", addresses);
            }
        }
    }

    async fn why_alone(&self, company: Company) -> String {
        let is_link_local = |ip: &IpAddr| matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
        let is_offline = self.ips().await.is_some_and(|ips| ips.iter().all(|ip| ip.is_loopback() || is_link_local(ip)));
        let is_local = self.listens_only_locally();
        let alone = if self.has_guests { "no other node is here" } else { "no one else is here" };
        let advice = match company {
            _ if is_offline && !is_local => {
                "this machine has no network address that others can dial, so check its Wi-Fi or cable"
            }
            Company::Lost => {
                let lost = "the connection to the others is lost; the chat keeps trying to reach them";
                let restart =
                    ". A chat that was started again has a new id: join it by HOST:PORT, or its new invitation";
                return format!("{lost}{}", if self.names_ids { restart } else { "" });
            }
            Company::Left => "the others have left",
            // A relay is a peer, too, but speaks no gossip.
            _ if self.mesh.inspect(|gossip| gossip.all_peers().next().is_some()) => {
                return "peers were found, but none is in this chat; check --topic".to_owned();
            }
            _ if self.has_addresses => "if someone should be, check the address and the firewalls",
            _ if !self.has_mdns || is_local || !self.relays.is_empty() => "others need this chat's address",
            _ => "if someone should be, check the firewalls or use an address",
        };
        format!("{alone}; {advice}")
    }

    /// Dials a participant through the relays. Peer exchange passes on no relayed addresses, so guests would otherwise
    /// be linked only through their host.
    pub(super) fn meet(&self, mut members: Vec<PeerId>, neighbours: usize) {
        let (now, own, mut dials) = (self.node.runtime().now(), self.node.peer_id(), self.dials.borrow_mut());
        members.retain(|peer| !self.relays.is_empty() && self.node.connection(peer).is_none());
        dials.retain(|peer, _| members.contains(peer));
        for peer in members.into_iter().filter(|_| neighbours < WANTED_NEIGHBOURS) {
            let (next, count) =
                dials.entry(peer).or_insert((if own < peer { now } else { now.saturating_add(DIAL_GAP) }, 0));
            if *next <= now && *count < MAX_DIALS {
                *count += 1;
                *next = now.saturating_add(DIAL_GAP * *count);
                for address in self.relays.iter().filter_map(|relay| relay.to_circuit()?.with_peer(peer).ok()) {
                    let node = self.node.clone();
                    tokio::spawn(async move { node.connect_to(&address).await.is_ok() });
                }
                // One a tick, so that a node which invents participants causes few dials.
                return;
            }
        }
    }
}
