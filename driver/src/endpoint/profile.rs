//! The information that a node announces about itself.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use septa_core::{
    Identity, Multiaddr, ProtocolId, ProtocolSet,
    crypto::Provider,
    protocol::{identify::Info, perf},
    services,
};

/// The protocol version that identify reports by default: the family of protocols that this node belongs to.
pub(super) const PROTOCOL_VERSION: &str = "ipfs/0.1.0";

/// The identity, protocols and addresses that identify reports.
pub(crate) struct Profile {
    pub(crate) identity: Arc<Identity>,
    agent_version: String,
    pub(super) protocol_version: String,
    /// `None` if perf is not served.
    pub(super) max_perf_download: Option<u64>,
    protocols: Mutex<ProtocolSet>,
    /// The served protocols that identify does not list.
    unannounced: Mutex<Vec<ProtocolId>>,
    addrs: Mutex<services::Profile>,
}

impl Profile {
    pub(crate) fn new(
        identity: Arc<Identity>,
        provider: Arc<dyn Provider>,
        agent_version: String,
        protocol_version: String,
        max_perf_download: Option<u64>,
    ) -> Self {
        let mut addrs = services::Profile::default();
        addrs.sign_with(identity.clone(), provider);
        Self {
            identity,
            agent_version,
            protocol_version,
            max_perf_download,
            protocols: Mutex::default(),
            unannounced: Mutex::default(),
            addrs: addrs.into(),
        }
    }

    /// All served protocols.
    pub(crate) fn protocols(&self) -> ProtocolSet {
        lock(&self.protocols).clone()
    }

    /// The protocols that the endpoint itself serves.
    pub(super) fn own(&self) -> impl Iterator<Item = ProtocolId> {
        services::PROTOCOLS.into_iter().chain(self.max_perf_download.map(|_| perf::PROTOCOL))
    }

    /// Replaces the protocols that the application serves. True if the list changed.
    pub(crate) fn serve(&self, protocols: impl IntoIterator<Item = ProtocolId>) -> bool {
        let all: ProtocolSet = self.own().chain(protocols).collect();
        let mut protocols = lock(&self.protocols);
        std::mem::replace(&mut *protocols, all.clone()) != all
    }

    /// Replaces the protocols that identify does not list. True if the list changed.
    pub(super) fn set_unannounced(&self, protocols: Vec<ProtocolId>) -> bool {
        let mut unannounced = lock(&self.unannounced);
        std::mem::replace(&mut *unannounced, protocols) != *unannounced
    }

    /// Locks the part that chooses and signs addresses. The endpoint's lock can be taken while it is held.
    pub(super) fn addrs(&self) -> MutexGuard<'_, services::Profile> {
        lock(&self.addrs)
    }

    /// The information that is the same for all peers.
    pub(super) fn info(&self, listen_addrs: Vec<Multiaddr>) -> Info {
        let served = self.protocols();
        let unannounced = lock(&self.unannounced);
        Info {
            public_key: Some(self.identity.public_key().clone()),
            protocols: served.iter().filter(|it| it.is_listed() && !unannounced.contains(it)).cloned().collect(),
            protocol_version: Some(self.protocol_version.clone()),
            agent_version: Some(self.agent_version.clone()),
            listen_addrs,
            ..Info::default()
        }
    }
}

fn lock<T>(state: &Mutex<T>) -> MutexGuard<'_, T> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}
