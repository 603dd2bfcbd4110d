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
use crate::error::ListenError;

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
    /// in the local network.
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

        let interfaces = self.runtime().interfaces().await.unwrap_or_default();
        let ips: Vec<_> = interfaces.iter().map(|interface| interface.ip).collect();
        let address = dialable_address(&listeners, &ips).unwrap_or_else(|| listeners[0].clone());
        Ok(self.with_peer(address))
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
            match self.listen(&address).await {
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

    /// Starts a skipped QUIC listener once its port is free, unless the node has stopped listening on that of TCP.
    async fn rebind(self, address: Multiaddr) {
        let Some((_, socket)) = address.socket() else { return };
        for _ in 0..MAX_REBINDS {
            let has_ended = self.runtime().timeout(REBIND_INTERVAL, self.shutting_down()).await.is_ok();
            if has_ended || !self.listen_addrs().contains(&self.with_peer(Transport::Tcp.at(socket))) {
                return;
            }

            if let Ok(listener) = self.listen(&address).await {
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
