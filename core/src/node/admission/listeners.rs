//! A node's WebSocket listeners and their certificate.

use alloc::{string::String, vec::Vec};
use core::{net::SocketAddr, time::Duration};

use crate::{
    Instant,
    entry_point::EntryPoint,
    multiaddr::{Transport, Transports},
    node::{Endpoints, leading_ip},
    websocket::{Config, Setup},
};

/// The state of a node whose connections frame WebSockets themselves.
#[derive(Debug)]
pub(crate) struct WebSockets {
    pub(super) config: Config,
    pub(super) listeners: Vec<(Transport, SocketAddr)>,
    /// The result of the last check of the certificate.
    pub(super) expires_in: Option<Result<Duration, String>>,
    pub(super) next_check: Option<Instant>,
    pub(super) accept: EntryPoint<Accept>,
}

pub(super) type Accept = fn(&WebSockets, &Endpoints) -> Option<Setup>;

impl Default for WebSockets {
    fn default() -> Self {
        Self {
            config: Config::default(),
            listeners: Vec::new(),
            expires_in: None,
            next_check: None,
            accept: EntryPoint(Self::accept),
        }
    }
}

impl WebSockets {
    pub(super) fn accept(&self, endpoints: &Endpoints) -> Option<Setup> {
        let Self { config, listeners, .. } = self;
        let (_, local) = endpoints.local.socket().filter(|(transport, _)| *transport != Transport::Quic)?;
        let fits = |at: &SocketAddr| at.port() == local.port() && (at.ip() == local.ip() || at.ip().is_unspecified());
        // The choice of the kernel: the exact IP, or the wildcard of its family, or that of a dual-stack socket.
        let rank = |at: &SocketAddr| (at.ip().is_unspecified(), at.is_ipv4() != local.is_ipv4());
        let bound = listeners.iter().map(|(_, at)| *at).filter(fits).min_by_key(rank)?;
        let served: Transports = listeners.iter().filter(|(_, at)| *at == bound).map(|(it, _)| *it).collect();
        let is_proxy = leading_ip(&endpoints.remote).is_some_and(|ip| config.is_proxy(ip));
        (served != Transports::default()).then(|| Setup::Accept { config: config.clone(), served, is_proxy })
    }

    /// Starts or stops the checks of the certificate, after the listeners or the settings have changed.
    pub(super) fn schedule_check(&mut self, now: Instant) {
        if self.listeners.iter().any(|(transport, _)| *transport == Transport::SecureWebSocket) {
            self.next_check = Some(now);
        } else {
            self.next_check = None;
            self.expires_in = None;
        }
    }
}
