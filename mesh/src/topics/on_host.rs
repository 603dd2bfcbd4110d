//! Starts a mesh on a host, and runs its discovery there.

use alloc::{boxed::Box, collections::VecDeque, string::String, sync::Arc, vec::Vec};
use core::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use septa_core::{
    Host, Identity, Instant, Multiaddr,
    group::{Gate, Group},
    host::{self, Running, traversal::Companion},
    machine::{Carrier, Protocol},
    node,
};

use super::{Choices, Event, Mesh, StartError, machine::MAX_EVENTS};
use crate::{
    bootstrap::LookupId,
    discovery::{self, Discovery},
    gossip::{self, Gossip},
    mdns::Interface,
};

/// Maximum number of rounds in which a shutdown reads the messages that have arrived. Stops a flood from delaying it.
const LAST_ROUNDS: usize = 256;
/// Number of untaken events at which a shutdown closes the mesh early. Stops them from filling the memory.
const MAX_LAST_EVENTS: usize = 4096;

/// Configures a [`Mesh`].
#[derive(Debug, Default)]
#[must_use]
pub struct MeshBuilder {
    gossip: gossip::Config,
    choices: Choices,
    group: Option<Group>,
    discovery: discovery::Config,
}

impl MeshBuilder {
    /// Sets the settings and limits of gossipsub. Default: [`gossip::Config::default`].
    pub fn gossip(self, gossip: gossip::Config) -> Self {
        Self { gossip, ..self }
    }

    /// Switches on the peer scoring of gossipsub 1.1; see [`Gossip::with_scoring`]. Default: none.
    #[doc(alias("with_peer_score", "WithPeerScore"))]
    pub fn scoring(mut self, scoring: gossip::Scoring) -> Self {
        self.choices.set_scoring(scoring);
        self
    }

    /// Sets whether a PRUNE names other subscribers, and whether this node dials those that it is told of.
    ///
    /// This is gossipsub's own peer exchange; see [`Gossip::with_prune_exchange`]. Default: false.
    #[doc(alias("do_px", "WithPeerExchange"))]
    pub fn prune_exchange(mut self, enabled: bool) -> Self {
        self.choices.set_prune_exchange(enabled);
        self
    }

    /// Sets the number of heartbeats for which a message is kept to answer IWANT.
    ///
    /// Raising it costs memory, up to [`max_cache_bytes`](gossip::Config::max_cache_bytes). Default: 5.
    #[doc(alias = "mcache_len")]
    pub fn history_length(mut self, heartbeats: usize) -> Self {
        self.choices.set_history_length(heartbeats);
        self
    }

    /// Sets the number of heartbeats in which a message is offered, at most [`history_length`](Self::history_length).
    ///
    /// Raising it repairs older losses and costs traffic. Default: 3.
    #[doc(alias = "mcache_gossip")]
    pub fn history_gossip(mut self, heartbeats: usize) -> Self {
        self.choices.set_history_gossip(heartbeats);
        self
    }

    /// Closes all topics to peers that cannot prove the group's key. They learn no topic and no message.
    ///
    /// Peer exchange is closed too. Strangers can still connect, and use the host's other protocols. Default: none.
    pub fn group(self, group: Group) -> Self {
        Self { group: Some(group), ..self }
    }

    /// Replaces all settings of discovery. Default: [`discovery::Config::default`].
    pub fn discovery(self, discovery: discovery::Config) -> Self {
        Self { discovery, ..self }
    }

    /// Adds addresses to dial while the host has few connections. A `/dnsaddr` list needs [`Event::Lookup`].
    ///
    /// At an address without `/p2p`, any peer is accepted. Default: none.
    pub fn bootstrap(mut self, addrs: impl IntoIterator<Item = Multiaddr>) -> Self {
        self.discovery.bootstrap.extend(addrs);
        self
    }

    /// Sets whether the host dials the peers on the local network, and tells them what it [announces](Host::announce).
    ///
    /// It needs [`Event::Scan`] and [`Event::Packet`]. Default: false.
    pub fn mdns(mut self, enabled: bool) -> Self {
        self.discovery.mdns = enabled;
        self
    }

    /// Sets whether the host asks its peers for further peers, and tells them its own. Default: true.
    #[doc(alias("peer_exchange", "pex"))]
    pub fn exchange(mut self, enabled: bool) -> Self {
        self.discovery.exchange = enabled;
        self
    }

    /// Starts the mesh, and lets the host [sign its addresses](Host::sign_addrs), which peer exchange needs.
    ///
    /// `unix_time` is the wall clock at `now`. If a restarted node repeats it, peers drop its messages. Failures of
    /// discovery are [events of the node](node::Event::Failing).
    ///
    /// # Errors
    /// See [`StartError`]. Nothing keeps running.
    pub fn run_on(
        self,
        host: &mut Host,
        now: Instant,
        unix_time: Duration,
        identity: Arc<Identity>,
    ) -> Result<Running<Mesh>, StartError> {
        let (provider, mut seed) = host.equip(identity.peer_id())?;
        let discovery = Discovery::new(self.discovery, self.group.clone(), identity.peer_id(), seed.child("discovery"));
        let unix_nanos = u64::try_from(unix_time.as_nanos()).unwrap_or_default();
        let gossip = Gossip::new(self.gossip, identity.clone(), provider, seed, now, unix_nanos)?;
        let mut mesh = Mesh::new(Gate::new(self.choices.apply(gossip)?, self.group)?);
        mesh.served.extend_from_slice(discovery.served());
        mesh.discovery = Some(Box::new(Carrier::new(discovery)));
        let running = host.run_with(now, mesh, Some(Box::new(OnHost::default())))?;
        // The identity is the host's, as `equip` has checked.
        let _ = host.sign_addrs(now, unix_time, identity);
        Ok(running)
    }
}

impl Mesh {
    /// Starts configuring a mesh for a host.
    pub fn builder() -> MeshBuilder {
        MeshBuilder::default()
    }

    /// Handles the result of an [`Event::Lookup`]: the records, or why there are none. A late one is ignored.
    pub fn handle_txt(&mut self, now: Instant, id: LookupId, answer: Result<Vec<String>, String>) {
        self.discover(|discovery, _| discovery.handle_txt(now, id, answer));
    }

    /// Handles the answer to [`Event::Scan`]: the interfaces that are not point-to-point, or why they are unknown.
    ///
    /// Afterwards, close the sockets that are not among [`interfaces`](Self::interfaces).
    pub fn handle_interfaces(&mut self, now: Instant, scan: Result<&[Interface], String>) {
        self.discover(|discovery, listeners| discovery.handle_interfaces(now, scan, listeners));
    }

    /// The interfaces on which mDNS needs a socket.
    pub fn interfaces(&self) -> impl Iterator<Item = Interface> {
        self.discovery.iter().flat_map(|carrier| carrier.machine().interfaces())
    }

    /// Handles a packet that the socket of `interface` has received.
    pub fn handle_packet(&mut self, now: Instant, interface: Interface, from: IpAddr, packet: &[u8]) {
        self.discover(|discovery, _| discovery.handle_packet(now, interface, from, packet));
    }

    /// Handles a socket of mDNS that could not be opened or used. Close it: a new packet follows soon.
    pub fn handle_socket_error(&mut self, now: Instant, interface: Interface, cause: String) {
        self.discover(|discovery, _| discovery.handle_socket_error(now, interface, cause));
    }

    /// The queue for the requests of discovery.
    fn requests(&mut self) -> &mut VecDeque<Event> {
        #[cfg(feature = "std")]
        if let Some(io) = &mut self.io {
            return io;
        }
        &mut self.events
    }

    fn discover(&mut self, command: impl FnOnce(&mut Discovery, &[SocketAddr])) {
        if let Some(carrier) = &mut self.discovery {
            command(carrier.machine_mut(), &self.listeners);
        }
    }
}

#[cfg(feature = "std")]
#[doc(hidden)]
impl Mesh {
    /// Keeps [`Event::Lookup`], [`Event::Scan`] and [`Event::Packet`] for [`next_io`](Self::next_io) from now on.
    pub fn divert_io(&mut self) {
        self.io.get_or_insert_default();
    }

    /// Whether [`next_io`](Self::next_io) has a request.
    pub fn has_io(&self) -> bool {
        self.io.as_ref().is_some_and(|io| !io.is_empty())
    }

    /// Returns the next request for the event loop.
    pub fn next_io(&mut self) -> Option<Event> {
        self.io.as_mut()?.pop_front()
    }
}

#[derive(Default)]
struct OnHost {
    deadline: Option<Instant>,
    has_reported_closed: bool,
}

impl OnHost {
    /// Passes the events of discovery to the application. Returns true if there were any.
    fn forward(mesh: &mut Mesh, host: &mut Host, max_events: usize) -> bool {
        let mut has_worked = false;
        while mesh.requests().len() < max_events
            && let Some(event) = mesh.discovery.as_mut().and_then(|carrier| carrier.poll_event())
        {
            has_worked = true;
            match event {
                discovery::Event::Lookup { id, name } => mesh.requests().push_back(Event::Lookup { id, name }),
                discovery::Event::Scan => {
                    mesh.listeners = host.listen_addrs().iter().filter_map(Multiaddr::socket_addr).collect();
                    mesh.discover(|discovery, _| discovery.set_quic_listeners(host.listen_addrs()));
                    mesh.requests().push_back(Event::Scan);
                }
                discovery::Event::Packet { interface, packet } => {
                    mesh.requests().push_back(Event::Packet { interface, packet })
                }
                discovery::Event::Failing { component, cause } => {
                    host.report(node::Event::Failing { component, cause })
                }
                discovery::Event::Recovered { component } => host.report(node::Event::Recovered { component }),
            }
        }
        has_worked
    }

    /// Closes the mesh once the connections close. Its peers publish to it until then, and would not learn of a loss.
    fn follow_shutdown(now: Instant, carrier: &mut Carrier<Mesh>, host: &mut Host) {
        if let Some(discovery) = &mut carrier.machine_mut().discovery {
            discovery.machine_mut().close();
        }
        // The mesh reads on while its carrier is full, and only the queues of its topics are bounded.
        if carrier.is_full() {
            while carrier.machine_mut().dispatch() {}
        }

        let node = host.node();
        let is_over = carrier.is_delivered() && node.tracked().all(|(peer, _)| node.connection_to(&peer).is_none());
        if !is_over && carrier.machine().events.len() < MAX_LAST_EVENTS {
            return;
        }
        for _ in 0..LAST_ROUNDS {
            if !carrier.drive(now, host) {
                break;
            }
        }
        carrier.machine_mut().close(now);
    }
}

impl Companion<Mesh> for OnHost {
    fn handle(&mut self, mesh: &mut Mesh, event: host::Event) -> Option<host::Event> {
        mesh.discovery.as_mut()?.handle(event)
    }

    fn drive(&mut self, now: Instant, carrier: &mut Carrier<Mesh>, host: &mut Host) -> bool {
        if host.is_shutting_down() && !carrier.machine().is_closed() {
            Self::follow_shutdown(now, carrier, host);
        }

        if carrier.machine().is_closed() {
            carrier.machine_mut().report_unjudged(host);
            carrier.close();
        }

        let has_finished = !self.has_reported_closed && Mesh::is_finished(carrier);
        let mesh = carrier.machine_mut();
        let Some(discovery) = &mut mesh.discovery else { return false };
        let has_worked = discovery.drive(now, host);
        self.deadline = discovery.poll_timeout();

        // The goodbyes of mDNS come before the last event.
        let has_events = Self::forward(mesh, host, if has_finished { usize::MAX } else { MAX_EVENTS });
        self.has_reported_closed |= has_finished;
        mesh.events.extend(has_finished.then_some(Event::Closed));
        has_worked | has_events | has_finished
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.deadline
    }

    fn stop(&mut self, now: Instant, mesh: &mut Mesh, host: &mut Host) {
        mesh.close(now);
        mesh.report_unjudged(host);
        if let Some(discovery) = &mut mesh.discovery {
            discovery.stop(now, host);
        }
        Self::forward(mesh, host, usize::MAX);
    }
}
