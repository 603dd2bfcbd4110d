//! The sockets of a node: its identity, its listeners and its connections.
//!
//! This layer builds on connections and services. It decides nothing about peers, and reaches its node only through
//! [`Supervisor`].

mod accept;
mod listener;
mod listening;
mod owner;
mod ports;
mod profile;
mod settings;
mod target;

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, PoisonError, Weak, atomic::AtomicBool},
    time::Duration,
};

use septa_core::{
    Link, Multiaddr, ProtocolId,
    connection::{Config, Congestion},
    multiaddr::Transport,
    node::Path,
    noise::Credentials,
    protocol::identify,
    services::Traversal,
    websocket,
};

pub(crate) use self::{
    accept::listen,
    listener::Listener,
    owner::{ListenerStatus, Origin, Supervisor},
    settings::Settings,
    target::Target,
};
use self::{
    listener::ListenerShared,
    owner::Membership,
    ports::Ports,
    profile::Profile,
    target::{is_dialable, is_piped, is_supported},
};
use crate::{
    congestion,
    connection::{Ends, Shared, Wire},
    error::ListenError,
    pipe::Dialer,
    runtime::Runtime,
    tasks::Tasks,
    time::{after, within},
};

/// An identity with the tables of its listeners and connections.
pub(crate) struct Endpoint {
    pub(crate) runtime: Arc<dyn Runtime>,
    pub(crate) credentials: Arc<Credentials>,
    pub(crate) config: Arc<Config>,
    pub(crate) tasks: Arc<Tasks>,
    pub(crate) profile: Profile,
    /// `None` without QUIC.
    ports: Option<Ports>,
    pub(crate) websocket: websocket::Config,
    /// Makes every outbound connection, if the application has given one.
    pub(crate) dialer: Option<Dialer>,
    congestion: Option<Congestion>,
    congestion_refused: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    shut_down: bool,
    last_id: u64,
    /// An entry without a connection is a reserved slot whose socket is still connecting.
    connections: BTreeMap<u64, Weak<Shared>>,
    listeners: BTreeMap<u64, Arc<ListenerShared>>,
    unannounced: usize,
}

impl Endpoint {
    pub(crate) fn has(&self, transport: Transport) -> bool {
        is_supported(transport, self.ports.is_some(), self.websocket.tls().is_some())
    }

    /// The filter for the addresses that this endpoint can dial.
    pub(crate) fn dialable(&self) -> fn(&Multiaddr) -> bool {
        let has_wss = self.has(Transport::SecureWebSocket);
        if self.dialer.is_some() {
            return if has_wss { is_piped::<true> } else { is_piped::<false> };
        }
        match (self.has(Transport::Quic), has_wss) {
            (false, false) => is_dialable::<false, false>,
            (false, true) => is_dialable::<false, true>,
            (true, false) => is_dialable::<true, false>,
            (true, true) => is_dialable::<true, true>,
        }
    }

    /// Returns the transport and the socket of an address on which the endpoint can listen.
    pub(crate) fn check_listen(&self, addr: &Multiaddr) -> Result<(Transport, SocketAddr), ListenError> {
        let own = addr.peer_id().is_none_or(|peer| peer == self.credentials.peer_id());
        let socket = addr.socket().filter(|(transport, _)| own && self.has(*transport));
        let (transport, socket) = socket.ok_or_else(|| ListenError::Unsupported { addr: addr.clone() })?;
        if let Some(tls) = self.websocket.tls().filter(|_| transport == Transport::SecureWebSocket) {
            tls.check_certificate().map_err(|cause| ListenError::Certificate { addr: addr.clone(), cause })?;
        }
        Ok((transport, socket))
    }

    /// Connects a socket, over a transport that the endpoint [has](Self::has).
    pub(crate) async fn connect(&self, transport: Transport, addr: SocketAddr, is_punch: bool) -> io::Result<Wire> {
        match self.ports.as_ref().filter(|_| transport == Transport::Quic) {
            // Boxed, so that the dials over TCP stay small.
            Some(ports) => {
                let addr = septa_core::quic::destination(addr);
                Ok(Wire::Quic(Box::pin(ports.for_dial(&self.tasks, addr, is_punch)).await?.dial(addr)))
            }
            None => self.runtime.connect(addr).await.map(Wire::from),
        }
    }

    pub(crate) fn has_udp_socket_for(&self, remote: SocketAddr) -> bool {
        self.ports.as_ref().is_some_and(|ports| ports.find(remote).is_some())
    }

    /// Opens this end's NAT for a QUIC dial from `remote`.
    pub(crate) fn punch_udp(&self, remote: SocketAddr) {
        if let Some(ports) = &self.ports
            && let Some(port) = ports.find(remote)
        {
            port.punch(remote);
        }
    }

    /// Calls [`Shared::send_now`] with the port that the connection needs.
    pub(crate) fn send_now(&self, connection: &Arc<Shared>) -> bool {
        let path = connection.with_lock(|inner| inner.core().ok()?.quic_path());
        let Some(path) = path else { return connection.send_now(None) };
        let port = self.ports.as_ref().and_then(|ports| ports.at(path.local));
        port.is_some_and(|port| connection.send_now(Some(&port)))
    }

    /// Reserves a slot for a new connection. `None` if the endpoint was shut down.
    pub(crate) fn reserve(self: &Arc<Self>) -> Option<Slot> {
        let id = self.state(|state| {
            if state.shut_down {
                return None;
            }
            let id = state.new_id();
            state.connections.insert(id, Weak::new());
            Some(id)
        })?;
        Some(Slot { endpoint: self.clone(), id })
    }

    /// Sets up a connection on a connected socket, calls `register` with it, and then spawns its task.
    ///
    /// The connection ends immediately if the endpoint was shut down in the meantime.
    pub(crate) fn start(
        &self,
        slot: Slot,
        mut socket: Wire,
        link: Link,
        origin: Origin,
        register: impl FnOnce(&Arc<Shared>),
    ) -> Arc<Shared> {
        if let Wire::Stream { writer, .. } = &mut socket
            && let Some(refusal) = congestion::apply(self.congestion, &mut **writer, &self.congestion_refused)
            && let Origin::Node(node, _) = &origin
        {
            node.report(&refusal);
        }

        let key = slot.id;
        let owner = Box::new(Membership { slot, origin });
        socket.start(
            (link, self.config.clone(), self.credentials.clone()),
            self.congestion,
            owner,
            &self.tasks,
            |shared| {
                register(shared);
                let shut_down = self.state(|state| {
                    state.connections.insert(key, Arc::downgrade(shared));
                    state.shut_down
                });
                // The configuration only holds the protocols that were known when the endpoint was built.
                self.serve_on(shared);
                if shut_down {
                    shared.kill();
                }
            },
        )
    }

    pub(crate) fn add_listener(&self, listener: &Arc<ListenerShared>) -> Result<u64, ListenError> {
        let id = self.state(|state| {
            if state.shut_down {
                return Err(ListenError::ShutDown);
            }
            let id = state.new_id();
            state.listeners.insert(id, listener.clone());
            Ok(id)
        })?;
        self.identify_changed();
        Ok(id)
    }

    pub(crate) fn remove_listener(&self, id: u64) {
        drop(self.state(|state| state.listeners.remove(&id)));
        self.identify_changed();
    }

    /// Applies the current list of served protocols to a connection.
    ///
    /// The list is read under the connection's lock, so that concurrent changes cannot end with an old list.
    fn serve_on(&self, connection: &Arc<Shared>) {
        connection.update_and_wake(|inner| inner.serve(|| self.profile.protocols()));
    }

    /// Sends this node's current identify information to all peers.
    pub(crate) fn identify_changed(&self) {
        if !self.is_shut_down() {
            for connection in self.live_connections() {
                connection.with_services(|services, core| services.push(core));
            }
        }
    }

    /// Announces these addresses instead of those of the listeners.
    pub(crate) fn announce(&self, announcement: Box<dyn Traversal>) {
        self.profile.addrs().set_traversal(announcement);
        self.identify_changed();
    }

    /// Stops announcing the addresses that the machine has lost, and announces their successors.
    pub(crate) fn interfaces_listed(&self, ips: &[IpAddr]) {
        let has_changed = self.profile.addrs().handle_interfaces(self.runtime.now(), ips);
        if has_changed {
            self.identify_changed();
        }
    }

    pub(crate) fn share_listening_ports(&self) {
        let listeners: Vec<_> = self.state(|state| state.listeners.values().cloned().collect());
        for listener in listeners.iter() {
            listener.socket.share_port();
        }
    }

    pub(crate) fn is_shut_down(&self) -> bool {
        self.state(|state| state.shut_down)
    }

    /// Encodes the identify message for the peer of a connection.
    /// `None` if it cannot be encoded.
    fn describe(&self, ends: &Ends, path: Path) -> Option<identify::Listener> {
        let local = ends.local_addr();
        let remote = (path == Path::Direct).then(|| ends.endpoints(path).remote);
        let now = self.runtime.now();
        let unix_time = self.runtime.unix_time();
        let info = self.profile.info(self.listen_addrs());
        let in_use = || self.live_connections().iter().filter_map(|connection| connection.ends().local_ip()).collect();
        let (message, unannounced) =
            self.profile.addrs().describe(now, unix_time, info, (&local, remote.as_ref()), in_use)?;
        self.state(|state| state.unannounced = unannounced);
        Some(message)
    }

    /// The addresses for a peer in this node's network.
    #[cfg(feature = "dht")]
    pub(crate) fn announced_addrs(&self) -> Vec<Multiaddr> {
        let listening = self.listen_addrs();
        self.profile.addrs().addrs(&listening)
    }

    /// The number of protocols and addresses that did not fit into the last identify message.
    pub(crate) fn unannounced(&self) -> usize {
        self.state(|state| state.unannounced)
    }

    pub(crate) fn listen_addrs(&self) -> Vec<Multiaddr> {
        self.state(|state| state.listeners.values().flat_map(|listener| listener.addrs().clone()).collect())
    }

    /// Whether the endpoint itself serves the protocol.
    pub(crate) fn serves_itself(&self, protocol: &ProtocolId) -> bool {
        self.profile.own().any(|own| own == *protocol)
    }

    /// Replaces the protocols that the application serves, also on open connections, and notifies the peers.
    ///
    /// Identify does not list those among them that are `unannounced`.
    pub(crate) fn serve(&self, protocols: Vec<ProtocolId>, unannounced: Vec<ProtocolId>) {
        let is_listing_new = self.profile.set_unannounced(unannounced);
        let is_set_new = self.profile.serve(protocols);
        if is_set_new {
            for connection in &self.live_connections() {
                self.serve_on(connection);
            }
        }
        if is_set_new || is_listing_new {
            self.identify_changed();
        }
    }

    /// Closes every connection gracefully, and cuts off those that are left after `deadline`, a duration.
    pub(crate) async fn close_connections(&self, deadline: Duration) {
        self.begin_shutdown();
        let until = after(&*self.runtime, deadline);
        for connection in self.live_connections() {
            connection.close_by(until);
        }
        self.idle_or_cut(deadline, || {}).await;
    }

    /// Waits until no task is alive. After `deadline`, a duration, it calls `cut` and cuts off the remaining
    /// connections.
    pub(crate) async fn idle_or_cut(&self, deadline: Duration, cut: impl FnOnce()) {
        let runtime = &*self.runtime;
        if within(runtime, after(runtime, deadline), self.tasks.idle()).await.is_none() {
            cut();
            for connection in &self.live_connections() {
                connection.cut_off();
            }
            self.tasks.idle().await;
        }
    }

    /// Refuses new connections and listeners from now on, and returns the current listeners.
    pub(crate) fn begin_shutdown(&self) -> Vec<Arc<ListenerShared>> {
        self.state(|state| {
            state.shut_down = true;
            state.listeners.values().cloned().collect()
        })
    }

    fn live_connections(&self) -> Vec<Arc<Shared>> {
        self.state(|state| state.connections.values().filter_map(Weak::upgrade).collect())
    }

    fn state<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl State {
    fn new_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}

/// A connection's entry in the table of its endpoint, released when dropped.
pub(crate) struct Slot {
    endpoint: Arc<Endpoint>,
    id: u64,
}

impl Slot {
    fn release(&self) {
        self.endpoint.state(|state| state.connections.remove(&self.id));
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.release();
    }
}
