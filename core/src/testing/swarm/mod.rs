//! A harness for thousands of machines that exchange whole messages, without connections.
#![allow(
    clippy::arithmetic_side_effects,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "a test helper reports by panicking"
)]

mod addresses;
mod dialogues;
mod exchanges;
mod faults;
mod messages;
pub(super) mod network;
mod responses;
mod side;
mod uplink;

use alloc::{boxed::Box, collections::VecDeque, vec::Vec};
use core::{fmt, mem, num::NonZeroU64, ops::ControlFlow, time::Duration};

pub use faults::Condition;
pub use network::{addr_of, arrival, node_of, peer_id};

use crate::{
    Instant, Multiaddr, PeerId, Role,
    machine::{Arrival, Dialogue, Exchange, Machine, Peer, Protocol, Wish},
    node::FailedAttempt,
};
use addresses::{Resolver, host_of};
use network::{Due, End, Form, Network, Node, SwarmLink};
use uplink::Uplink;

/// Time between dials of a kept peer.
const REDIAL: Duration = Duration::from_secs(1);
/// Time between the tries of a dial whose node is paused.
const PAUSED_DIAL: Duration = Duration::from_millis(100);

/// Runs many [`Machine`]s, [`Exchange`]s or [`Dialogue`]s in virtual time, on links with a latency.
///
/// Nothing is encrypted or framed, and shared messages are not copied, so 10,000 nodes fit into a unit test. The same
/// calls have the same results. A swarm of [`Machine`]s also has faults that the other end does not notice: see
/// [`cut`](Self::cut) and [`set_condition`](Self::set_condition).
///
/// It differs from real nodes in these ways:
///
/// * A dial takes one round trip, needs no address, and succeeds if both nodes are online, except
///   [`with_addresses`](Self::with_addresses).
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
    /// `None` unless the swarm has addresses.
    resolver: Option<Box<Resolver>>,
}

impl<M: Machine> Swarm<M> {
    /// Creates unconnected nodes, numbered from 0.
    pub fn new(machines: impl IntoIterator<Item = M>, latency: Duration) -> Self {
        let machines = Vec::from_iter(machines);
        Self::with_form(Box::new(messages::Messages::new(machines.len())), machines, latency)
    }

    /// Makes dials go to [addresses](addr_of), with the failures and timeouts of real ones.
    ///
    /// A peer is dialed where the node has met it, or where a [`Wish::Learn`] says. A dial takes three round trips, and
    /// a machine's close reaches its peer only after the messages in transit. `resolve` returns the hosts of an address
    /// that is not IPv4, given the hosts on which a node lives.
    #[must_use]
    pub fn with_addresses(mut self, resolve: impl FnMut(&Multiaddr, &[usize]) -> Vec<usize> + 'static) -> Self {
        self.resolver = Some(Box::new(resolve));
        self
    }

    /// Starts another node, and returns its number. It can have the peer id or the host of an earlier one.
    pub fn add(&mut self, machine: M, id: PeerId, host: usize) -> usize {
        let node = self.machines.len();
        self.machines.push(machine);
        self.form.add_node();
        self.net.nodes.push(Node { host, ..Node::default() });
        self.net.ids.push(id);
        self.net.numbers.insert(id, node);
        self.net.touched.push(node);
        node
    }

    /// Limits the rate in each direction of each link. A message that is still arriving counts for [`Wish::LastHeard`].
    pub fn set_link_speed(&mut self, bytes_per_second: NonZeroU64) {
        self.net.link_speed = Some(bytes_per_second);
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
        Self { net: Network::new(machines.len(), latency), machines, form, links_made: 0, resolver: None }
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
        self.net.nodes[node].condition = Condition::Running;
        self.set_online(node, false);
        self.set_online(node, true);
        self.net.nodes[node].kept.clear();
        self.net.nodes[node].book.clear();
        if !mem::take(&mut self.net.nodes[node].dialed_addrs).is_empty() {
            let is_own = |due: &Due| matches!(due, Due::Attempt(dialer, _) if *dialer == node);
            self.net.agenda.values_mut().for_each(|dues| dues.retain(|due| !is_own(due)));
        }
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

    /// Links two nodes at once. Does nothing if they are already linked, or the same, or if a dial would fail.
    ///
    /// # Panics
    /// Two [`Machine`]s have no protocol in common.
    pub fn connect(&mut self, dialer: usize, listener: usize) {
        let is_refused = [dialer, listener].iter().any(|node| self.net.nodes[*node].condition != Condition::Running);
        let is_linked = self.net.nodes[dialer].peers.contains_key(&self.net.ids[listener]);
        if is_refused || is_linked || dialer == listener || self.net.is_unreachable(dialer, listener) {
            return;
        }
        // The listener has not noticed that its last link to this identity has ended.
        if let Some(&peer) = self.net.nodes[listener].peers.get(&self.net.ids[dialer]) {
            self.hang_up((listener, peer));
        }
        let Self { machines, form, net, links_made, resolver } = self;
        *links_made += 1;
        let [near, far] = [dialer, listener].map(|number| {
            let node = &mut net.nodes[number];
            let peer = node.free.pop().unwrap_or(Peer(node.links.len()));
            node.links.resize_with(node.links.len().max(peer.index() + 1), || None);
            (number, peer)
        });
        for (end, other, role) in [(near, far, Role::Dialer), (far, near, Role::Listener)] {
            let host = net.nodes[other.0].host;
            let connection_info = Arrival { id: net.ids[other.0], ..arrival(host, role, *links_made) };
            let (node, latency) = (&mut net.nodes[end.0], (net.latency)(end.0, other.0));
            node.links[end.1.index()] = Some(SwarmLink {
                other,
                number: *links_made,
                latency,
                last_heard: net.now,
                held: VecDeque::new(),
                is_aborted: false,
                arriving: net.now..net.now,
            });
            if resolver.is_some() {
                node.book.insert(connection_info.id, [host].into());
            }
            node.peers.insert(connection_info.id, end.1);
            node.dialing.remove(&connection_info.id);
            machines[end.0].handle_connected(net.now, &connection_info);
            form.connected(net, machines, end, &connection_info);
            net.touched.push(end.0);
        }
    }

    /// Cuts the link between two nodes, if there is one. Messages in transit are lost.
    pub fn disconnect(&mut self, one: usize, other: usize) {
        for (node, other) in [(one, other), (other, one)] {
            match self.net.end_towards(node, other) {
                Some(end) if self.net.nodes[node].condition == Condition::Paused => self.net.abort(end, Duration::ZERO),
                end => end.into_iter().for_each(|end| self.close(end)),
            }
        }
    }

    /// Closes one end of a link, and does not tell the other.
    fn close(&mut self, (node, peer): End) {
        let entry = &mut self.net.nodes[node];
        let id = self.net.ids[entry.links[peer.index()].take().expect("an open end").other.0];
        entry.peers.remove(&id);
        entry.free.push(peer);
        self.form.disconnected(&mut self.net, &mut self.machines, (node, peer), id);
        self.machines[node].handle_disconnected(self.net.now, &id);
        self.redial_later(node, id);
        self.net.touched.push(node);
    }

    /// Closes a link as its machine wishes.
    fn close_towards(&mut self, node: usize, id: PeerId) {
        let Some(end) = self.net.nodes[node].peers.get(&id).map(|peer| (node, *peer)) else { return };
        match self.net.opposite(end) {
            Some(other) if self.resolver.is_none() => self.disconnect(node, other.0),
            _ => self.hang_up(end),
        }
    }

    /// Takes a node off the network, which cuts its links, or brings it back. Its machine keeps running.
    pub fn set_online(&mut self, node: usize, is_online: bool) {
        self.net.nodes[node].is_offline = !is_online;
        let mut others = Vec::from_iter(self.neighbours(node).filter(|_| !is_online));
        others.sort_by_key(|other| self.net.ids[*other]);
        others.into_iter().for_each(|other| self.disconnect(node, other));
    }

    /// Lets time pass.
    ///
    /// # Panics
    /// A message is too long or a violation, which is a bug because all peers run the same code. Or a machine's
    /// deadline is still due after `handle_timeout`.
    pub fn run(&mut self, time: Duration) {
        self.run_with(time, |_, _, _| ControlFlow::Continue(()));
    }

    /// Like [`run`](Self::run), and passes the time, the node and its machine to `observe` after each input.
    ///
    /// `observe` can take the machine's events when they happen. `Break` ends the node as [`Condition::Killed`].
    pub fn run_with(&mut self, time: Duration, mut observe: impl FnMut(Instant, usize, &mut M) -> ControlFlow<()>) {
        let end = self.net.now.saturating_add(time);
        self.settle(&mut observe);
        while let Some(next) = self.net.agenda.first_entry().filter(|next| *next.key() <= end) {
            self.net.now = *next.key();
            for due in next.remove() {
                self.handle(due);
                self.settle(&mut observe);
            }
        }
        self.net.now = end;
    }

    fn handle(&mut self, due: Due) {
        let now = self.net.now;
        match due {
            Due::Packet { to, link, packet } => {
                let Some(link) = self.net.link(to).filter(|current| current.number == link) else { return };
                if !link.is_aborted || packet.is_close() {
                    link.held.push_back(packet);
                    self.deliver(to);
                }
            }
            Due::Held(end) => self.deliver(end),
            Due::Dialed(node, _) | Due::Redial(node, _) | Due::Attempt(node, _)
                if !self.net.nodes[node].condition.runs() =>
            {
                match due {
                    _ if self.net.nodes[node].condition.is_alive() => self.net.schedule(PAUSED_DIAL, due),
                    Due::Redial(_, peer) => _ = self.net.nodes[node].redials.remove(&peer),
                    _ => {}
                }
            }
            Due::Timer(node) => {
                self.net.nodes[node].armed.take_if(|armed| *armed <= now);
                let (runs, machine) = (self.net.nodes[node].condition.runs(), self.machine_mut(node));
                if runs && machine.poll_timeout().is_some_and(|deadline| deadline <= now) {
                    machine.handle_timeout(now);
                    assert!(machine.poll_timeout().is_none_or(|next| next > now), "node {node} keeps a past deadline");
                }
            }
            Due::Attempt(node, dial) => self.continue_dial(node, dial),
            Due::Dialed(node, peer) if !self.net.nodes[node].dialing.contains_key(&peer) => {}
            Due::Dialed(node, peer) if self.resolver.is_some() => self.dial_from_book(node, peer),
            Due::Dialed(node, peer) => {
                self.net.node_of(&peer).into_iter().for_each(|other| self.connect(node, other));
                self.end_dial(node, peer, &[]);
            }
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

    /// Reports the failure of a dial, unless a link has ended it.
    fn end_dial(&mut self, node: usize, peer: PeerId, failed: &[FailedAttempt]) {
        let Some(is_awaited) = self.net.nodes[node].dialing.remove(&peer) else { return };
        self.form.unreachable(&mut self.net, &mut self.machines, node, peer);
        self.redial_later(node, peer);
        if is_awaited {
            self.machines[node].handle_dial_failed(self.net.now, &peer, failed);
            self.net.touched.push(node);
        }
    }

    /// Takes the output of every machine that was called.
    fn settle(&mut self, observe: &mut impl FnMut(Instant, usize, &mut M) -> ControlFlow<()>) {
        while let Some(node) = self.net.touched.pop() {
            if !self.net.nodes[node].condition.runs() {
                continue;
            }
            self.form.transmit(&mut self.net, &mut self.machines, node);
            while let Some(command) = self.machines[node].poll_wish() {
                self.grant(node, &command);
            }
            if observe(self.net.now, node, &mut self.machines[node]).is_break() {
                self.kill(node);
            } else if let Some(deadline) = self.machines[node].poll_timeout()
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
                self.close_towards(node, peer);
            }
            Wish::CloseIdle(peer) if entry.kept.contains(&peer) => {}
            Wish::CloseIdle(peer) => self.close_towards(node, peer),
            Wish::Reconnect(peer) => {
                self.close_towards(node, peer);
                self.net.dial(node, peer, false);
            }
            Wish::Dial { ref addr, .. } => self.dial_addr(node, addr),
            Wish::Learn { peer, ref addr, .. } if self.resolver.is_some() => {
                entry.book.entry(peer).or_default().extend(host_of(addr));
            }
            Wish::KnownPeers(_) => self.machine_mut(node).handle_known_peers(now, &[]),
            Wish::LastHeard(id) => {
                let at = entry.peers.get(&id).copied().and_then(|peer| self.net.last_heard((node, peer)));
                self.machine_mut(node).handle_last_heard(now, &id, at);
            }
            Wish::Learn { .. }
            | Wish::Pin(..)
            | Wish::Punch(_)
            | Wish::PunchQuic(_)
            | Wish::Withdraw(..)
            | Wish::EndSearch(_)
            | Wish::ReportLoss { .. }
            | Wish::SwitchConnection(_)
            | Wish::DialSuccessor(_)
            | Wish::StayRelayed(_)
            | Wish::Report(_)
            | Wish::ReportAs(..)
            | Wish::ReportForgery(_) => {}
        }
    }
}

impl<M> fmt::Debug for Swarm<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Swarm").field("nodes", &self.machines.len()).field("now", &self.net.now).finish_non_exhaustive()
    }
}
