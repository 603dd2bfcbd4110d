//! Which connections of a node are WebSockets, the admission of their clients, and their certificate.

use alloc::{boxed::Box, string::String};
use core::time::Duration;

use crate::{
    ConnectionId, Instant, Multiaddr,
    link::ConnectionMessage,
    log,
    multiaddr::Transport,
    node::{Component, Endpoints, Event, Node, Scope, connections::entry::Phase},
    websocket::{Config, Remote, Setup},
};

/// The certificate is polled, because its files can change and the wall clock can jump.
const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl Node {
    /// Lets the node dial `/ws`, and `/tls/ws` if `config` has TLS, and learn such addresses from peers.
    ///
    /// The event loop needs no change: it is asked for plain TCP sockets, and the connections do the rest. To accept
    /// WebSockets, also call [`set_listeners`](Self::set_listeners). A further call replaces the settings.
    pub fn enable_websocket(&mut self, config: Config) {
        self.capabilities.transports.set(Transport::WebSocket, true);
        self.capabilities.transports.set(Transport::SecureWebSocket, config.tls().is_some());

        let websockets = self.websockets.get_or_insert_default();
        websockets.config = config;
        websockets.schedule_check(self.now);
    }

    /// Names the addresses that the event loop has bound, such as `/ip4/0.0.0.0/tcp/4001/ws`.
    ///
    /// An accepted socket serves the transports that are listed with its local address, and its first byte chooses
    /// among them. Any other is plain TCP. Does nothing before [`enable_websocket`](Self::enable_websocket).
    pub fn set_listeners(&mut self, addrs: &[Multiaddr]) {
        if let Some(websockets) = &mut self.websockets {
            let sockets = addrs.iter().filter_map(Multiaddr::socket);
            websockets.listeners = sockets.filter(|(transport, _)| *transport != Transport::Quic).collect();
            websockets.schedule_check(self.now);
        }
    }

    /// The last result of [`Tls::certificate_expires_in`](crate::websocket::Tls::certificate_expires_in).
    #[doc(hidden)]
    pub fn certificate_expires_in(&self) -> Option<Result<Duration, String>> {
        self.websockets.as_ref()?.expires_in.clone()
    }

    pub(in crate::node) fn next_certificate_check(&self) -> Option<Instant> {
        self.websockets.as_ref()?.next_check.filter(|_| !self.stage.is_closing())
    }

    /// Reports a certificate that has begun or ceased to fail, if a check is due.
    pub(in crate::node) fn check_certificate(&mut self) {
        let now = self.now;
        let Some(websockets) = &mut self.websockets else { return };
        if websockets.next_check.take_if(|due| *due <= now).is_none() {
            return;
        }
        let Some(current) = websockets.config.tls().and_then(|tls| tls.certificate_expires_in(now)) else { return };
        websockets.next_check = Some(now.saturating_add(CERTIFICATE_CHECK_INTERVAL));

        let component = Component::Certificate;
        let previous = websockets.expires_in.replace(current.clone());
        match (previous, current) {
            (None | Some(Ok(_)), Err(cause)) => {
                log!(WARN, "failing", component = component, cause = cause);
                self.tell(Event::Failing { component, cause });
            }
            (Some(Err(_)), Ok(_)) => {
                log!(INFO, "recovered", component = component);
                self.tell(Event::Recovered { component });
            }
            _ => {}
        }
    }

    /// Declares that the event loop has nothing but the WebSockets of its platform, as in a web page.
    ///
    /// It is asked to connect to whole addresses, with their names unresolved, and passes on only the payload. The node
    /// also learns `/tls/ws` names from peers, since an HTTPS page can dial nothing else.
    pub fn delegate_websocket(&mut self) {
        self.capabilities.transports = [Transport::WebSocket, Transport::SecureWebSocket].into_iter().collect();
        self.websockets = None;
    }

    pub(in crate::node) fn delegates_websocket(&self) -> bool {
        !self.capabilities.transports.contains(Transport::Tcp)
    }

    /// The address that the event loop resolves or connects to, for a dial of `addr`.
    pub(in crate::node) fn socket_for(&self, addr: &Multiaddr) -> Multiaddr {
        let framed = addr.location().filter(|it| it.transport.is_websocket() && self.websockets.is_some());
        framed.and_then(|it| it.over(Transport::Tcp).to_multiaddr().ok()).unwrap_or_else(|| addr.clone())
    }

    /// The framing of a socket that was connected for `addr`. Adds the transport to its `endpoints`.
    pub(in crate::node) fn dialed_websocket(&self, addr: Multiaddr, endpoints: &mut Endpoints) -> Option<Box<Setup>> {
        let config = &self.websockets.as_ref()?.config;
        set_transport(endpoints, Some(addr.location()?.transport).filter(|it| it.is_websocket())?);
        Some(Box::new(Setup::Dial(config.clone(), addr)))
    }

    /// The framing of an accepted socket. `None` if its port serves no WebSocket.
    pub(in crate::node) fn accepted_websocket(&self, endpoints: &Endpoints) -> Option<Setup> {
        let websockets = self.websockets.as_deref()?;
        (websockets.accept.0)(websockets, endpoints)
    }

    /// Handles the HTTP request of an accepted socket. The client of a trusted proxy is admitted only now.
    pub(in crate::node) fn websocket_requested(&mut self, id: ConnectionId, client: Remote) {
        let Some(entry) = self.connections.get_mut(&id).filter(|entry| entry.phase == Phase::Upgrading) else { return };
        if let Some((ip, (_, proxy))) = client.forwarded_for.zip(entry.endpoints.remote.socket()) {
            entry.endpoints.remote = Multiaddr::from_socket_addr((ip, proxy.port()).into());
        }
        set_transport(&mut entry.endpoints, client.transport);
        entry.min_scope = client.min_scope;

        let remote = entry.endpoints.remote.clone();
        let prefix = entry.prefix;
        let verdict = if core::mem::take(&mut entry.is_proxy) {
            self.admit_ip(&remote, false)
        } else if client.min_scope > Scope::Machine && self.gate.is_local(&remote) {
            // It was accepted as a local program, but its request shows a proxy or a page.
            self.gate.check_connect(self.now, &remote, false).map(|()| prefix)
        } else {
            Ok(prefix)
        };
        self.connections.send(id, ConnectionMessage::Admission(verdict.map(drop)));

        let Some(entry) = self.connections.get_mut(&id) else { return };
        match verdict {
            Ok(prefix) => entry.prefix = prefix,
            Err(reason) => {
                self.connections.set_phase(id, Phase::Leaving { since: None });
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
