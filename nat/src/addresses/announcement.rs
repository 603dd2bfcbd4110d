//! The addresses that identify reports.

use alloc::vec::Vec;
use core::net::IpAddr;

use septa_core::{Multiaddr, services::Traversal};

use crate::public::is_public;

/// The addresses that a node announces, without its own id.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Announcement {
    /// The addresses for every peer: public ones first, then circuits.
    pub public: Vec<Multiaddr>,
    /// The addresses for [near](Self::is_near) peers only. To others they are useless, and reveal the private network.
    pub private: Vec<Multiaddr>,
    /// The public IP addresses at which peers see the node.
    pub own_ips: Vec<IpAddr>,
}

impl Announcement {
    /// Whether the peer at `remote` may be in the node's network: its address is private, or is the node's public one.
    pub fn is_near(&self, remote: IpAddr) -> bool {
        !is_public(remote) || self.own_ips.contains(&remote)
    }

    /// Returns the addresses for a near peer, or for any other.
    pub fn addrs(&self, is_near: bool) -> Vec<Multiaddr> {
        self.private.iter().filter(|_| is_near).chain(&self.public).cloned().collect()
    }
}

impl Traversal for Announcement {
    fn is_near(&self, remote: IpAddr) -> bool {
        Self::is_near(self, remote)
    }

    fn addrs(&self, is_near: bool) -> Vec<Multiaddr> {
        Self::addrs(self, is_near)
    }
}

/// An announcement that the user has not dictated.
///
/// Spare addresses are added after it, and are no candidates: an untested public address would replace the circuits.
#[derive(Debug)]
pub(super) struct WithSpareAddrs(pub(super) Announcement);

impl Traversal for WithSpareAddrs {
    fn is_near(&self, remote: IpAddr) -> bool {
        self.0.is_near(remote)
    }

    fn addrs(&self, is_near: bool) -> Vec<Multiaddr> {
        self.0.addrs(is_near)
    }

    fn allows_spare_addrs(&self) -> bool {
        true
    }
}
