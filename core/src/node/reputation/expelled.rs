//! What machines need to know to drop the queued input of banned peers.

use core::net::IpAddr;

use crate::{PeerId, collections::OrdMap};

#[derive(Debug, Default)]
pub(crate) struct Expelled {
    bans: u64,
    /// The peers that have lost a connection to the ban of their network, and have not connected since.
    ips: OrdMap<PeerId, IpAddr>,
}

impl Expelled {
    pub(crate) fn count_ban(&mut self) {
        self.bans = self.bans.saturating_add(1);
    }

    #[inline]
    pub(crate) fn bans(&self) -> u64 {
        self.bans
    }

    /// Remembers at most `max` peers. Machines ask right after a ban, so it matters little which one is forgotten.
    pub(crate) fn insert(&mut self, peer: PeerId, ip: IpAddr, max: usize) {
        if self.ips.len() >= max {
            self.ips.pop_first();
        }
        self.ips.insert(peer, ip);
    }

    pub(crate) fn remove(&mut self, peer: &PeerId) {
        self.ips.remove(peer);
    }

    pub(crate) fn ip_of(&self, peer: &PeerId) -> Option<IpAddr> {
        self.ips.get(peer).copied()
    }
}
