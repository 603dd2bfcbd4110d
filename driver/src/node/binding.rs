//! Listens on all sockets that an address stands for. Core's [`Binder`] chooses them.

use septa_core::{
    Multiaddr, ToMultiaddr, log,
    multiaddr::{
        Transport,
        binding::{Binder, Binding, Failure, MAX_REBINDS, REBIND_INTERVAL, dialable_address},
    },
    node::{Component, Event},
};

use super::Node;
use crate::{endpoint::listen, error::ListenError};

/// # Listening
impl Node {
    /// Listens on an address as people type it, and returns an address that peers can dial.
    ///
    /// | address | the node listens on |
    /// |---|---|
    /// | `127.0.0.1:4001`, `0.0.0.0:4001`, a `SocketAddr` | TCP, and QUIC if the node has it |
    /// | `4001`, `:4001` | the same, on every IPv4 and IPv6 address |
    /// | a multiaddr, `tcp://..`, `quic://..`, `ws://..` | only that transport |
    ///
    /// Port 0 selects a free port. The result has the actual port, and ends in this node's peer ID. A wildcard is
    /// replaced by the first IP of this machine that is not loopback, if there is one. Behind a NAT, that IP works only
    /// in the local network. Plain TCP, `/ws` and `/tls/ws` can share a port: call this for each.
    ///
    /// If the added QUIC or IPv6 listener cannot be started, the node runs without it, publishes [`Event::Failing`] and
    /// logs a warning. To require such a listener, name it in a call of its own.
    ///
    /// If that UDP port is in use, as by the previous process during a deployment, the node tries it each second for 10
    /// minutes. It publishes [`Event::Recovered`] once it has the port.
    ///
    /// [`listen_addrs`](Self::listen_addrs) returns all listeners, in the form that
    /// [`stop_listening`](Self::stop_listening) takes. Dropping the future leaves those that have started.
    ///
    /// # Errors
    /// The address is invalid or in use, or the node was shut down. No listener was started.
    #[doc(alias("listen", "listen_on"))]
    pub async fn bind(&self, address: impl ToMultiaddr) -> Result<Multiaddr, ListenError> {
        let binding = address.to_binding().map_err(ListenError::Address)?;
        let listeners = self.bind_all(&[binding], |address, error| self.report_skipped(address, &error)).await?;

        let has_wildcard = listeners.iter().filter_map(Multiaddr::socket).any(|(_, at)| at.ip().is_unspecified());
        let interfaces = if has_wildcard { self.runtime().interfaces().await.unwrap_or_default() } else { Vec::new() };
        let ips: Vec<_> = interfaces.iter().map(|interface| interface.ip).collect();
        let address = dialable_address(&listeners, &ips).unwrap_or_else(|| listeners[0].clone());
        Ok(self.with_peer(address))
    }

    /// The addresses that the node listens on.
    #[doc(alias = "listeners")]
    pub fn listen_addrs(&self) -> Vec<Multiaddr> {
        let addrs: Vec<Multiaddr> = self
            .shared
            .with_lock(|state| state.listeners.iter().flat_map(|listener| listener.addrs().clone()).collect());
        addrs.into_iter().map(|addr| self.with_peer(addr)).collect()
    }

    /// Stops listening on an address of [`listen_addrs`](Self::listen_addrs).
    ///
    /// When this returns, the address is free for another listener. Connections stay open. False if the node did not
    /// listen on it.
    #[doc(alias = "remove_listener")]
    pub fn stop_listening(&self, addr: &Multiaddr) -> bool {
        let stopped = self.shared.with_lock(|state| {
            let is_it = |own: &Multiaddr| self.with_peer(own.clone()) == *addr;
            let index = state.listeners.iter().position(|listener| listener.addrs().iter().any(is_it))?;
            state.listeners[index].addrs().retain(|own| !is_it(own));
            let is_unused = state.listeners[index].addrs().is_empty();
            let removed = if is_unused { Some(state.listeners.remove(index)) } else { None };
            Some(removed)
        });
        match stopped {
            Some(None) => self.shared_listener_changed(),
            _ => self.tell_nat_listeners(),
        }
        stopped.is_some()
    }

    /// Starts and returns the listeners of `bindings`. Calls `skipped` for each extra one that fails.
    #[doc(hidden)]
    pub async fn bind_all(
        &self,
        bindings: &[Binding],
        skipped: impl Fn(Multiaddr, ListenError),
    ) -> Result<Vec<Multiaddr>, ListenError> {
        let mut binder = Binder::new(bindings, self.shared.endpoint.has(Transport::Quic));
        while let Some(address) = binder.next_address() {
            match self.start_listener(&address).await {
                Ok(listener) => binder.handle_bound(listener),
                Err(ListenError::ShutDown) => return Err(ListenError::ShutDown),
                Err(error) => match binder.handle_failed() {
                    Failure::Fatal => return Err(error),
                    Failure::Skipped => {
                        let is_own = self.listen_addrs().contains(&self.with_peer(address.clone()));
                        if error.is_taken_udp_port(&address) && !is_own {
                            self.spawn("rebinding", self.clone().rebind(address.clone()));
                        }
                        skipped(address, error);
                    }
                    Failure::Retried => {}
                },
            }
        }
        Ok(binder.finish())
    }

    /// Listens on one multiaddr. Returns it with its actual port and this node's peer ID.
    async fn start_listener(&self, addr: &Multiaddr) -> Result<Multiaddr, ListenError> {
        if let Some(local) = self.share_listener(addr)? {
            self.shared_listener_changed();
            return Ok(self.with_peer(local));
        }
        let listener = listen(&self.shared.endpoint, addr, self.shared.clone()).await?;
        let local = listener.local_addr();
        // If the node was shut down, the listener is dropped here, without a lock. So are those whose task has ended.
        let mut listener = Some(listener);
        let ended = self.shared.update_and_wake(|state, _| {
            if state.is_shutting_down() {
                return Err(ListenError::ShutDown);
            }
            let ended: Vec<_> = state.listeners.extract_if(.., |listener| !listener.is_listening()).collect();
            state.listeners.extend(listener.take());
            Ok(ended)
        });
        drop(ended?);
        self.tell_nat_listeners();
        Ok(self.with_peer(local))
    }

    /// Adds a transport to the TCP socket that is bound to the same IP and port, if there is one.
    fn share_listener(&self, addr: &Multiaddr) -> Result<Option<Multiaddr>, ListenError> {
        let (transport, socket) = self.shared.endpoint.check_listen(addr)?;
        let can_share =
            |(other, at)| at == socket && other != transport && ![other, transport].contains(&Transport::Quic);
        Ok(self.shared.with_lock(|state| {
            let mut ports = state.listeners.iter().filter(|it| it.is_listening()).map(|it| it.addrs());
            let mut addrs = ports.find(|addrs| addrs.iter().filter_map(Multiaddr::socket).all(can_share))?;
            let local = addr.with_socket(socket)?;
            addrs.push(local.clone());
            Some(local)
        }))
    }

    fn shared_listener_changed(&self) {
        self.shared.tell_core_listeners();
        self.shared.endpoint.identify_changed();
        self.tell_nat_listeners();
    }

    fn with_peer(&self, addr: Multiaddr) -> Multiaddr {
        let without = addr.clone();
        addr.with_peer(self.peer_id()).unwrap_or(without)
    }

    /// Starts a skipped QUIC listener once its port is free, unless the node has stopped listening on that of TCP.
    async fn rebind(self, address: Multiaddr) {
        let Some((_, socket)) = address.socket() else { return };
        for _ in 0..MAX_REBINDS {
            let has_ended = self.runtime().timeout(REBIND_INTERVAL, self.shutting_down()).await.is_ok();
            if has_ended || !self.listen_addrs().contains(&self.with_peer(Transport::Tcp.at(socket))) {
                return;
            }

            if let Ok(listener) = self.start_listener(&address).await {
                let component = Component::Listener(listener);
                log!(INFO, "recovered", component = component);
                return self.announce(&Event::Recovered { component });
            }
        }
    }

    /// The node's health is not affected, or a machine without IPv6 would never be healthy.
    fn report_skipped(&self, address: Multiaddr, error: &ListenError) {
        let cause = error.describe_skipped(&address);
        let component = Component::Listener(self.with_peer(address));
        log!(WARN, "failing", component = component, cause = cause);
        self.announce(&Event::Failing { component, cause });
    }
}
