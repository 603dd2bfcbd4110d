//! Health and statistics of a node, as plain data.

use std::time::Duration;

use septa_core::{
    Multiaddr, PeerId,
    multiaddr::Transport,
    node::{ConnectionInfo, DebugSnapshot, LimitNear, NodeStats, PeerInfo},
};
use serde::Serialize;

use super::Node;
use crate::endpoint::Listener;

/// Time from which a running store counts as trouble. Reveals a disk that hangs.
pub const MAX_STORE_TIME: Duration = Duration::from_secs(30);

/// Whether a node works, and what is wrong if it does not.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[non_exhaustive]
pub struct Health {
    /// Every listener accepts connections, the storage works, no task has panicked, and the node runs.
    pub is_healthy: bool,
    /// The node has not been shut down.
    pub is_running: bool,
    /// The listeners.
    pub listeners: Vec<ListenerHealth>,
    /// Longest delay of the node's task in the last 30 to 60 seconds, or the current delay if longer. More than a few
    /// milliseconds means that a task blocks the runtime or that the machine is overloaded.
    pub event_loop_lag: Duration,
    /// The error of the last store; `None` once a store succeeds, and without a storage.
    pub storage_error: Option<String>,
    /// What could not be read of the storage when the node was created; bans may be lost.
    ///
    /// Does not affect `is_healthy`, since it would never recover.
    pub unread: Option<String>,
    /// How long the current store has been running. It counts as trouble from [`MAX_STORE_TIME`] on.
    pub storing_for: Option<Duration>,
    /// Tasks that panicked, which is a bug.
    pub panicked_tasks: u64,
    /// The limits that are nearly reached. They do not affect `is_healthy`.
    pub limits_near: Vec<LimitNear>,
    /// Number of protocols and addresses that are not announced, because peers read only about 60,000 bytes and 256
    /// addresses of an identify message. These protocols are still served.
    pub unannounced: usize,
    /// Two relays see different ports for one port of this node, so most hole punches fail. It does not affect
    /// `is_healthy`.
    pub symmetric_nat: bool,
    /// Time until the certificate of `/tls/ws` expires. While it is not valid, this is zero, and the `error` of those
    /// listeners has the cause.
    ///
    /// Does not affect `is_healthy`: a liveness probe would restart a node that then cannot listen.
    pub certificate_expires_in: Option<Duration>,
}

/// State of one listener.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[non_exhaustive]
pub struct ListenerHealth {
    /// The address, with its actual port.
    pub addr: String,
    /// The listener accepts connections.
    pub is_listening: bool,
    /// Why it cannot accept connections, until it recovers.
    pub error: Option<String>,
}

/// # Health and statistics
impl Node {
    /// Reports whether the node works, and what is wrong if it does not.
    pub fn health(&self) -> Health {
        let now = self.shared.now();
        let panicked_tasks = self.shared.endpoint.tasks.panicked();
        let unannounced = self.shared.endpoint.unannounced();
        let unread = self.recollection.set_aside.as_ref().map(|(_, why)| why.clone());
        let late_now = self.shared.late_since().map(|since| now.saturating_duration_since(since));
        let symmetric_nat = self.is_behind_symmetric_nat();
        self.shared.with_lock(|state| {
            let certificate = state.core.certificate_expires_in();
            let certificate_error = certificate.clone().and_then(Result::err);
            let listeners: Vec<ListenerHealth> =
                state.listeners.iter().flat_map(|it| ListenerHealth::of(it, certificate_error.as_deref())).collect();
            let storage_error = state.storage.error.as_ref().map(ToString::to_string);
            let storing_for = state.storage.storing_since.map(|since| now.saturating_duration_since(since));
            let is_running = !state.is_shutting_down();
            let is_healthy = is_running
                && storage_error.is_none()
                && storing_for.is_none_or(|time| time < MAX_STORE_TIME)
                && panicked_tasks == 0
                && state.listeners.iter().all(|listener| listener.is_listening() && listener.error().is_none());
            let event_loop_lag = state.lag.worst(now).max(late_now.unwrap_or_default());
            let limits_near = state.core.limits_near();
            Health {
                is_healthy,
                is_running,
                listeners,
                event_loop_lag,
                storage_error,
                unread,
                storing_for,
                panicked_tasks,
                limits_near,
                unannounced,
                symmetric_nat,
                certificate_expires_in: certificate.map(Result::unwrap_or_default),
            }
        })
    }

    /// Returns the current sizes and the counters since the node was created. Cheap to call.
    pub fn stats(&self) -> NodeStats {
        self.shared.with_lock(|state| state.core.stats())
    }

    /// Number of running tasks of the node.
    ///
    /// There is one for the node itself and one for each listener, dial and connection.
    pub fn live_tasks(&self) -> usize {
        self.shared.endpoint.tasks.live()
    }

    /// Returns the state of a peer, with the current counters of its connections. `None` if nothing is known about the
    /// peer.
    pub fn peer_info(&self, peer: &PeerId) -> Option<PeerInfo> {
        let mut info = self.shared.with_lock(|state| state.core.peer_info(peer))?;
        for connection in &mut info.connections {
            self.refresh(connection);
        }
        Some(info)
    }

    /// Returns everything that the node is doing, with the current counters of the connections.
    ///
    /// Takes time linear in the number of peers and connections.
    pub fn debug_snapshot(&self) -> DebugSnapshot {
        let mut snapshot = self.shared.with_lock(|state| state.core.debug_snapshot());
        let peers = snapshot.peers.iter_mut().flat_map(|peer| &mut peer.connections);
        for connection in peers.chain(&mut snapshot.others) {
            self.refresh(connection);
        }
        snapshot
    }

    /// Reads the counters from the connection itself, which reports to the core only now and then.
    fn refresh(&self, info: &mut ConnectionInfo) {
        let handle = self.shared.with_lock(|state| state.connections.get(&info.id).cloned());
        if let Some(handle) = handle {
            handle.shared().update(|inner| {
                if let Ok(core) = inner.core() {
                    info.rtt = core.rtt();
                    info.stats = core.stats();
                    info.protocols = core.protocol_stats();
                }
            });
        }
    }
}

impl ListenerHealth {
    /// One for each address of the listener.
    fn of(listener: &Listener, certificate_error: Option<&str>) -> Vec<Self> {
        let is_listening = listener.is_listening();
        let accept_error = listener.error();
        let error = |addr: &Multiaddr| {
            let has_tls = addr.transport() == Some(Transport::SecureWebSocket);
            accept_error.as_deref().or(certificate_error.filter(|_| has_tls)).map(str::to_owned)
        };
        listener.addrs().iter().map(|addr| Self { addr: addr.to_string(), is_listening, error: error(addr) }).collect()
    }
}
