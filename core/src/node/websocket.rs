//! Which connections of a node are WebSockets, and the admission of their clients.

use alloc::{boxed::Box, vec::Vec};
use core::net::SocketAddr;

use super::{Endpoints, Event, Node, connections::Phase, leading_ip};
use crate::{
    ConnectionId, Multiaddr,
    link::{ConnectionMessage, ToConnection},
    multiaddr::{Transport, Transports},
    websocket::{Config, Remote, Setup},
};

/// The state of a node whose connections frame WebSockets themselves.
#[derive(Default, Debug)]
pub(super) struct WebSockets {
    config: Config,
    listeners: Vec<(Transport, SocketAddr)>,
}

impl Node {
    /// Lets the node dial `/ws`, and `/tls/ws` if `config` has TLS, and learn such addresses from peers.
    ///
    /// The event loop needs no change: it is asked for plain TCP sockets, and the connections do the rest. To accept
    /// WebSockets, also call [`set_listeners`](Self::set_listeners). A further call replaces the settings.
    pub fn enable_websocket(&mut self, config: Config) {
        self.transports.set(Transport::WebSocket, true);
        self.transports.set(Transport::SecureWebSocket, config.tls().is_some());
        self.websockets.get_or_insert_default().config = config;
    }

    /// Names the addresses that the event loop has bound, such as `/ip4/0.0.0.0/tcp/4001/ws`.
    ///
    /// An accepted socket serves the transports that are listed with its local address, and its first byte chooses
    /// among them. Any other is plain TCP. Does nothing before [`enable_websocket`](Self::enable_websocket).
    pub fn set_listeners(&mut self, addrs: &[Multiaddr]) {
        if let Some(websockets) = &mut self.websockets {
            let sockets = addrs.iter().filter_map(Multiaddr::socket);
            websockets.listeners = sockets.filter(|(transport, _)| *transport != Transport::Quic).collect();
        }
    }

    /// Declares that the event loop has nothing but the WebSockets of its platform, as in a web page.
    ///
    /// It is asked to connect to whole addresses, with their names unresolved, and passes on only the payload. The node
    /// also learns `/tls/ws` names from peers, since an HTTPS page can dial nothing else.
    pub fn delegate_websocket(&mut self) {
        self.transports = [Transport::WebSocket, Transport::SecureWebSocket].into_iter().collect();
        self.websockets = None;
    }

    pub(super) fn delegates_websocket(&self) -> bool {
        !self.transports.contains(Transport::Tcp)
    }

    /// The address that the event loop resolves or connects to, for a dial of `addr`.
    pub(super) fn socket_for(&self, addr: &Multiaddr) -> Multiaddr {
        let framed = addr.location().filter(|it| it.transport.is_websocket() && self.websockets.is_some());
        framed.and_then(|it| it.over(Transport::Tcp).to_multiaddr().ok()).unwrap_or_else(|| addr.clone())
    }

    /// The framing of a socket that was connected for `addr`. Adds the transport to its `endpoints`.
    pub(super) fn dialed_websocket(&self, addr: Multiaddr, endpoints: &mut Endpoints) -> Option<Box<Setup>> {
        let config = &self.websockets.as_ref()?.config;
        set_transport(endpoints, Some(addr.location()?.transport).filter(|it| it.is_websocket())?);
        Some(Box::new(Setup::Dial(config.clone(), addr)))
    }

    /// The framing of an accepted socket. `None` if its port serves no WebSocket.
    pub(super) fn accepted_websocket(&self, endpoints: &Endpoints) -> Option<Setup> {
        let WebSockets { config, listeners } = self.websockets.as_deref()?;
        let (_, local) = endpoints.local.socket().filter(|(transport, _)| *transport != Transport::Quic)?;
        let fits = |at: &SocketAddr| at.port() == local.port() && (at.ip() == local.ip() || at.ip().is_unspecified());
        // The choice of the kernel: the exact IP, or the wildcard of its family, or that of a dual-stack socket.
        let rank = |at: &SocketAddr| (at.ip().is_unspecified(), at.is_ipv4() != local.is_ipv4());
        let bound = listeners.iter().map(|(_, at)| *at).filter(fits).min_by_key(rank)?;
        let served: Transports = listeners.iter().filter(|(_, at)| *at == bound).map(|(it, _)| *it).collect();
        let is_proxy = leading_ip(&endpoints.remote).is_some_and(|ip| config.is_proxy(ip));
        (served != Transports::default()).then(|| Setup::Accept { config: config.clone(), served, is_proxy })
    }

    /// Handles the HTTP request of an accepted socket. The client of a trusted proxy is admitted only now.
    pub(super) fn websocket_requested(&mut self, id: ConnectionId, client: Remote) {
        let Some(entry) = self.connections.get_mut(&id).filter(|entry| entry.phase == Phase::Upgrading) else { return };
        if let Some((ip, (_, proxy))) = client.forwarded_for.zip(entry.endpoints.remote.socket()) {
            entry.endpoints.remote = Multiaddr::from_socket_addr((ip, proxy.port()).into());
        }
        set_transport(&mut entry.endpoints, client.transport);
        entry.min_scope = client.min_scope;

        let remote = entry.endpoints.remote.clone();
        let prefix = entry.prefix;
        let verdict = if core::mem::take(&mut entry.is_proxy) { self.admit_ip(&remote) } else { Ok(prefix) };
        let Some(entry) = self.connections.get_mut(&id) else { return };
        entry.outbox.put(ToConnection(ConnectionMessage::Admission(verdict.map(drop))));
        self.pending_outboxes.insert(id);

        match verdict {
            Ok(prefix) => entry.prefix = prefix,
            Err(reason) => {
                entry.phase = Phase::Leaving { since: None };
                self.pending.remove(&id);
                self.tell(Event::Denied { peer: None, remote, reason });
            }
        }
    }
}

fn set_transport(endpoints: &mut Endpoints, transport: Transport) {
    for addr in [&mut endpoints.local, &mut endpoints.remote] {
        if let Some((_, socket)) = addr.socket() {
            *addr = transport.at(socket);
        }
    }
}
