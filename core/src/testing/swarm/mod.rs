//! A harness for thousands of machines that exchange whole messages, without connections.
#![allow(
    clippy::arithmetic_side_effects,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "a test helper reports by panicking"
)]

mod dialogues;
mod exchanges;
mod messages;
pub(super) mod network;
mod responses;
mod side;
mod uplink;

use alloc::{boxed::Box, vec::Vec};
use core::{fmt, mem, num::NonZeroU64, time::Duration};

pub use network::{arrival, node_of, peer_id};

use crate::{
    Instant, PeerId, Role,
    machine::{Arrival, Dialogue, Exchange, Machine, Peer, Protocol, Wish},
    node::{DialFailure, Dialed},
};
use network::{Due, Form, Network, SwarmLink};
use uplink::Uplink;

/// Time between dials of a kept peer.
const REDIAL: Duration = Duration::from_secs(1);

/// Runs many [`Machine`]s, [`Exchange`]s or [`Dialogue`]s in virtual time, on links with a latency.
///
/// Nothing is encrypted or framed, and shared messages are not copied, so 10,000 nodes fit into a unit test. The same
/// calls have the same results.
///
/// It differs from real nodes in these ways:
///
/// * A dial takes one round trip, needs no address, and succeeds if both nodes are online.
/// * Peers have one unsigned address. The streams of a [`Machine`] are never reset.
/// * A dialogue can end with a handover, but there is no stream to take.
/// * A dialogue that sends a full window to a peer that has closed it times out, instead of being reset.
/// * A dialogue that waits after `Finish` notices a reset at once.
/// * Events stay in the machines until the test polls them.
/// * Of the [limits](crate::machine::Limits), only the two lengths and `max_outbound` apply, and to dialogues also
///   `inbound_timeout`.
pub struct Swarm<M> {
    machines: Vec<M>,
    form: Box<dyn Form<M>>,
    net: Network,
    links_made: u64,
}

impl<M: Machine> Swarm<M> {
    /// Creates unconnected nodes, numbered from 0.
    pub fn new(machines: impl IntoIterator<Item = M>, latency: Duration) -> Self {
        let machines = Vec::from_iter(machines);
        Self::with_form(Box::new(messages::Messages::new(machines.len())), machines, latency)
    }
}

impl<M: Exchange> Swarm<M> {
    /// Creates unconnected nodes that ask and answer, numbered from 0.
    pub fn of_exchanges(machines: impl IntoIterator<Item = M>, latency: Duration) -> Self {
        let machines = Vec::from_iter(machines);
        Self::with_form(Box::new(exchanges::Exchanges::new(machines.len())), machines, latency)
    }
}

impl<M: Dialogue> Swarm<M> {
    /// Creates unconnected nodes that hold dialogues, numbered from 0.
    pub fn of_dialogues(machines: impl IntoIterator<Item = M>, latency: Duration) -> Self {
        let machines = Vec::from_iter(machines);
        Self::with_form(Box::new(dialogues::Dialogues::new(machines.len())), machines, latency)
    }
}

impl<M: Protocol> Swarm<M> {
    fn with_form(form: Box<dyn Form<M>>, machines: Vec<M>, latency: Duration) -> Self {
        Self { net: Network::new(machines.len(), latency), machines, form, links_made: 0 }
    }

    /// Limits the rate at which each node sends, on all of its links together.
    ///
    /// Once 64 KiB wait to leave a node, further messages stay in its machine, and its peers take turns.
    /// Responses of an [`Exchange`] leave one at a time, to each peer in turn. Requests, and responses under 16 KiB,
    /// use bandwidth but do not wait, as they would travel between the frames of longer ones.
    #[must_use]
    pub fn with_upload(mut self, bytes_per_second: NonZeroU64) -> Self {
        self.net.nodes.iter_mut().for_each(|node| node.uplink = Some(Uplink::new(bytes_per_second)));
        self
    }

    /// Starts a node again with the same peer id and a new machine, and returns the old one.
    ///
    /// Its links are cut and its commands forgotten. It is online afterwards.
    pub fn restart(&mut self, node: usize, machine: M) -> M {
        self.set_online(node, false);
        self.set_online(node, true);
        self.net.nodes[node].kept.clear();
        for peer in mem::take(&mut self.net.nodes[node].dialing).into_keys() {
            self.form.unreachable(&mut self.net, &mut self.machines, node, peer);
        }
        mem::replace(self.machine_mut(node), machine)
    }

    /// Limits the rate at which one node sends, as [`with_upload`](Self::with_upload) does for all.
    pub fn set_upload(&mut self, node: usize, bytes_per_second: NonZeroU64) {
        self.net.nodes[node].uplink = Some(Uplink::new(bytes_per_second));
    }

    /// Makes each message take `size(message)` bytes of an uplink, so that a short one can stand for a long one.
    #[must_use]
    pub fn with_sizes(mut self, size: impl Fn(&[u8]) -> usize + 'static) -> Self {
        self.net.size = Box::new(size);
        self
    }

    /// Replaces the ids of [`peer_id`], for machines that sign with real identities.
    ///
    /// # Panics
    /// The number of distinct ids is not the number of nodes, or nodes have been linked already.
    #[must_use]
    pub fn with_peer_ids(mut self, ids: impl IntoIterator<Item = PeerId>) -> Self {
        assert_eq!(self.links_made, 0, "peer ids are set before the first link");
        self.net.set_ids(Vec::from_iter(ids));
        self
    }

    /// Gives each new link its own latency: `latency(from, to)` in each direction.
    #[must_use]
    pub fn with_latencies(mut self, latency: impl Fn(usize, usize) -> Duration + 'static) -> Self {
        self.net.latency = Box::new(latency);
        self
    }

    /// The nodes to which a node is linked.
    pub fn neighbours(&self, node: usize) -> impl Iterator<Item = usize> {
        self.net.nodes[node].links.iter().flatten().map(|link| link.other.0)
    }

    /// The virtual time.
    pub fn now(&self) -> Instant {
        self.net.now
    }

    /// Number of messages, requests and answers delivered.
    pub fn delivered(&self) -> u64 {
        self.net.delivered
    }

    /// The machines, by node.
    pub fn machines(&self) -> &[M] {
        &self.machines
    }

    /// The machine of a node, for its commands. They take effect in the next [`run`](Self::run).
    pub fn machine_mut(&mut self, node: usize) -> &mut M {
        self.net.touched.push(node);
        &mut self.machines[node]
    }

    /// Links two nodes at once. Does nothing if they are already linked, or the same, or if one is offline.
    ///
    /// # Panics
    /// Two [`Machine`]s have no protocol in common.
    pub fn connect(&mut self, dialer: usize, listener: usize) {
        let Self { machines, form, net, links_made } = self;
        let is_offline = net.nodes[dialer].is_offline || net.nodes[listener].is_offline;
        if is_offline || dialer == listener || net.nodes[dialer].peers.contains_key(&net.ids[listener]) {
            return;
        }
        *links_made += 1;
        let [near, far] = [dialer, listener].map(|number| {
            let node = &mut net.nodes[number];
            let peer = node.free.pop().unwrap_or(Peer(node.links.len()));
            node.links.resize_with(node.links.len().max(peer.index() + 1), || None);
            (number, peer)
        });
        for (end, other, role) in [(near, far, Role::Dialer), (far, near, Role::Listener)] {
            let connection_info = Arrival { id: net.ids[other.0], ..arrival(other.0, role, *links_made) };
            let (node, latency) = (&mut net.nodes[end.0], (net.latency)(end.0, other.0));
            node.links[end.1.index()] = Some(SwarmLink { other, number: *links_made, latency, last_heard: net.now });
            node.peers.insert(connection_info.id, end.1);
            node.dialing.remove(&connection_info.id);
            machines[end.0].handle_connected(net.now, &connection_info);
            form.connected(net, machines, end, &connection_info);
            net.touched.push(end.0);
        }
    }

    /// Cuts the link between two nodes, if there is one. Messages in transit are lost.
    pub fn disconnect(&mut self, one: usize, other: usize) {
        for (number, id) in [(one, self.net.ids[other]), (other, self.net.ids[one])] {
            let node = &mut self.net.nodes[number];
            let Some(peer) = node.peers.remove(&id) else { return };
            node.links[peer.index()] = None;
            node.free.push(peer);
            self.form.disconnected(&mut self.net, &mut self.machines, (number, peer), id);
            self.machines[number].handle_disconnected(self.net.now, &id);
            self.redial_later(number, id);
            self.net.touched.push(number);
        }
    }

    /// Takes a node off the network, which cuts its links, or brings it back. Its machine keeps running.
    pub fn set_online(&mut self, node: usize, is_online: bool) {
        self.net.nodes[node].is_offline = !is_online;
        while !is_online
            && let Some(other) = self.net.nodes[node].peers.keys().next().and_then(|id| self.net.node_of(id))
        {
            self.disconnect(node, other);
        }
    }

    /// Lets time pass.
    ///
    /// # Panics
    /// A message is too long or a violation, which is a bug because all peers run the same code. Or a machine's
    /// deadline is still due after `handle_timeout`.
    pub fn run(&mut self, time: Duration) {
        let end = self.net.now.saturating_add(time);
        self.settle();
        while let Some(next) = self.net.agenda.first_entry().filter(|next| *next.key() <= end) {
            self.net.now = *next.key();
            for due in next.remove() {
                self.handle(due);
                self.settle();
            }
        }
        self.net.now = end;
    }

    fn handle(&mut self, due: Due) {
        let now = self.net.now;
        match due {
            Due::Packet { to, link, packet } => {
                let Some(link) = self.net.link(to).filter(|current| current.number == link) else { return };
                link.last_heard = now;
                self.form.deliver(&mut self.net, &mut self.machines, to, packet);
                self.net.touched.push(to.0);
            }
            Due::Timer(node) => {
                self.net.nodes[node].armed.take_if(|armed| *armed <= now);
                let machine = self.machine_mut(node);
                if machine.poll_timeout().is_some_and(|deadline| deadline <= now) {
                    machine.handle_timeout(now);
                    assert!(machine.poll_timeout().is_none_or(|next| next > now), "node {node} keeps a past deadline");
                }
            }
            Due::Dialed(node, peer) => self.end_dial(node, peer),
            Due::Redial(node, peer) => {
                self.net.nodes[node].redials.remove(&peer);
                if self.net.nodes[node].kept.contains(&peer) {
                    self.net.dial(node, peer, false);
                }
            }
            Due::Uploaded(node) => self.form.uploaded(&mut self.net, &mut self.machines, node),
            Due::Deadline(key) => self.form.expire(&mut self.net, &mut self.machines, key),
        }
    }

    fn redial_later(&mut self, node: usize, peer: PeerId) {
        if self.net.nodes[node].kept.contains(&peer) && self.net.nodes[node].redials.insert(peer) {
            self.net.schedule(REDIAL, Due::Redial(node, peer));
        }
    }

    fn end_dial(&mut self, node: usize, peer: PeerId) {
        let Some(is_awaited) = self.net.nodes[node].dialing.remove(&peer) else { return };
        if let Some(other) = self.net.node_of(&peer) {
            self.connect(node, other);
        }
        if !self.net.nodes[node].peers.contains_key(&peer) {
            self.form.unreachable(&mut self.net, &mut self.machines, node, peer);
            self.redial_later(node, peer);
            if is_awaited {
                self.machines[node].handle_dial_failed(self.net.now, &peer, &[]);
                self.net.touched.push(node);
            }
        }
    }

    /// Takes the output of every machine that was called.
    fn settle(&mut self) {
        while let Some(node) = self.net.touched.pop() {
            self.form.transmit(&mut self.net, &mut self.machines, node);
            while let Some(command) = self.machines[node].poll_wish() {
                self.grant(node, &command);
            }
            if let Some(deadline) = self.machines[node].poll_timeout()
                && self.net.nodes[node].armed.is_none_or(|armed| deadline < armed)
            {
                self.net.nodes[node].armed = Some(deadline);
                self.net.schedule(deadline.saturating_duration_since(self.net.now), Due::Timer(node));
            }
        }
    }

    fn grant(&mut self, node: usize, command: &Wish) {
        let (now, entry) = (self.net.now, &mut self.net.nodes[node]);
        match *command {
            Wish::Connect(peer) => self.net.dial(node, peer, true),
            Wish::Keep(peer) => {
                entry.kept.insert(peer);
                self.net.dial(node, peer, false);
            }
            Wish::Release(peer) => _ = entry.kept.remove(&peer),
            Wish::Disconnect(peer) => {
                entry.kept.remove(&peer);
                self.net.node_of(&peer).into_iter().for_each(|other| self.disconnect(node, other));
            }
            Wish::Reconnect(peer) => {
                self.net.node_of(&peer).into_iter().for_each(|other| self.disconnect(node, other));
                self.net.dial(node, peer, false);
            }
            // A swarm has no addresses, book or relays.
            Wish::Dial { ref addr, .. } => {
                self.machine_mut(node).handle_dialed(now, &Dialed::failure(addr.clone(), DialFailure::Unsupported));
            }
            Wish::KnownPeers(_) => self.machine_mut(node).handle_known_peers(now, &[]),
            Wish::LastHeard(id) => {
                let at = entry.peers.get(&id).and_then(|peer| Some(entry.links[peer.index()].as_ref()?.last_heard));
                self.machine_mut(node).handle_last_heard(now, &id, at);
            }
            Wish::Learn { .. }
            | Wish::Pin(..)
            | Wish::Punch(_)
            | Wish::Withdraw(..)
            | Wish::StayRelayed(_)
            | Wish::Report(_)
            | Wish::ReportForgery(_) => {}
        }
    }
}

impl<M> fmt::Debug for Swarm<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Swarm").field("nodes", &self.machines.len()).field("now", &self.net.now).finish_non_exhaustive()
    }
}
