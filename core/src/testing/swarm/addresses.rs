//! Dials in a swarm with addresses.

use alloc::{boxed::Box, collections::BTreeSet, vec::Vec};
use core::{mem, net::IpAddr, time::Duration};

use super::{
    Condition, Swarm, addr_of,
    network::{Due, FIRST_IP},
};
use crate::{
    Multiaddr, PeerId,
    connection::{CloseReason, DenyReason},
    machine::Protocol,
    node::{DialFailure, Dialed, FailedAttempt},
};

/// Seconds between the SYNs to a silent host, up to a node's dial timeout.
const RETRIES: [u64; 4] = [1, 2, 4, 3];
/// Round trips of TCP, Noise and identify.
const ROUND_TRIPS: u32 = 3;

/// Returns the hosts of a name, given those on which a node lives.
pub(super) type Resolver = dyn FnMut(&Multiaddr, &[usize]) -> Vec<usize>;

#[derive(Default)]
pub(super) struct Dial {
    /// `None` if the hosts come from the address book.
    addr: Option<Multiaddr>,
    wanted: Option<PeerId>,
    pending: BTreeSet<usize>,
    retries: usize,
    reached: Vec<PeerId>,
    failed: Vec<FailedAttempt>,
}

pub(super) fn host_of(addr: &Multiaddr) -> Option<usize> {
    let IpAddr::V4(ip) = addr.socket_addr()?.ip() else { return None };
    Some(ip.to_bits().wrapping_sub(FIRST_IP) as usize)
}

impl<M: Protocol> Swarm<M> {
    /// Dials an address, unless that dial is running.
    pub(super) fn dial_addr(&mut self, node: usize, addr: &Multiaddr) {
        let Some(resolve) = &mut self.resolver else {
            let (now, outcome) = (self.net.now, Dialed::failure(addr.clone(), DialFailure::Unsupported));
            return self.machine_mut(node).handle_dialed(now, &outcome);
        };
        if self.net.nodes[node].dialed_addrs.contains(addr) {
            return;
        }
        self.net.nodes[node].dialed_addrs.push(addr.clone());
        let living = self.net.nodes.iter().filter(|other| other.condition.is_alive()).map(|other| other.host);
        let hosts = host_of(addr).map_or_else(|| resolve(addr, &Vec::from_iter(living)), |host| [host].into());
        let (pending, wanted) = (hosts.into_iter().collect(), addr.peer_id());
        self.begin(node, ROUND_TRIPS, Dial { addr: Some(addr.clone()), wanted, pending, ..Dial::default() });
    }

    /// Continues the dial of a peer after its first round trip, at the addresses in the node's book.
    pub(super) fn dial_from_book(&mut self, node: usize, peer: PeerId) {
        let pending = self.net.nodes[node].book.get(&peer).cloned().unwrap_or_default();
        self.begin(node, ROUND_TRIPS - 1, Dial { wanted: Some(peer), pending, ..Dial::default() });
    }

    fn begin(&mut self, node: usize, round_trips: u32, dial: Dial) {
        let other = dial.pending.first().and_then(|host| self.net.node_at(*host)).unwrap_or(node);
        self.net.schedule(round_trips * self.net.round_trip(node, other), Due::Attempt(node, Box::new(dial)));
    }

    pub(super) fn continue_dial(&mut self, node: usize, mut dial: Box<Dial>) {
        for host in mem::take(&mut dial.pending) {
            if dial.addr.is_none() && dial.wanted.is_some_and(|id| !self.net.nodes[node].dialing.contains_key(&id)) {
                return;
            }
            match self.attempt(node, host, dial.wanted) {
                Err(DialFailure::TimedOut) if dial.retries < RETRIES.len() => _ = dial.pending.insert(host),
                Err(why) => dial.failed.push(FailedAttempt { addr: addr_of(host), why }),
                Ok(id) => dial.reached.push(id),
            }
        }
        if !dial.pending.is_empty() {
            dial.retries += 1;
            self.net.schedule(Duration::from_secs(RETRIES[dial.retries - 1]), Due::Attempt(node, dial));
        } else if let Some(addr) = dial.addr {
            self.net.nodes[node].dialed_addrs.retain(|other| *other != addr);
            let (now, outcome) = (self.net.now, Dialed { addr, reached: dial.reached, failed: dial.failed });
            self.machine_mut(node).handle_dialed(now, &outcome);
        } else if let Some(peer) = dial.wanted {
            self.end_dial(node, peer, &dial.failed);
        }
    }

    fn attempt(&mut self, node: usize, host: usize, wanted: Option<PeerId>) -> Result<PeerId, DialFailure> {
        let other = self.net.node_at(host).ok_or(DialFailure::Refused)?;
        let (dialer, id) = (&self.net.nodes[node], self.net.ids[other]);
        match self.net.nodes[other].condition {
            _ if node == other => Err(DialFailure::Denied(DenyReason::SelfDial)),
            _ if self.net.is_unreachable(node, other) => Err(DialFailure::TimedOut),
            Condition::Paused | Condition::Crashed => Err(DialFailure::TimedOut),
            Condition::Killed => Err(DialFailure::Refused),
            _ if dialer.condition == Condition::Full || wanted.is_some_and(|it| it != id) => Err(DialFailure::Other),
            _ if self.net.ids[node] == id => Err(DialFailure::SharedIdentity),
            _ if dialer.peers.contains_key(&id) => Ok(id),
            Condition::Full => Err(DialFailure::Closed(CloseReason::DeniedByRemote)),
            Condition::Running => {
                self.connect(node, other);
                Ok(id)
            }
        }
    }
}
