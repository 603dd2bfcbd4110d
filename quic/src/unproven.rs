//! Limits the handshakes whose source address may be forged.
//!
//! The node limits and bans by address, so forged packets must hardly ever reach it. Beyond these limits, a peer first
//! proves its address by a Retry packet, which costs it a round trip and this end no handshake.

use std::{collections::VecDeque, net::IpAddr, time::Duration};

use quinn_proto::ConnectionId;
use septa_core::{Instant, node::Prefix};

/// Maximum number of such handshakes. Stops forged packets from taking the node's places and its CPU time.
pub(crate) const MAX_UNPROVEN: usize = 16;
/// Maximum number of them from one IPv4 /24 or IPv6 /48. Stops forged packets from using up the rate of a victim.
pub(crate) const MAX_UNPROVEN_PER_NETWORK: usize = 2;
/// How long one counts unless it succeeds. A quick failure must not free its place.
pub(crate) const MEMORY: Duration = Duration::from_secs(10);
/// Number of refused handshakes that are remembered. Stops forged packets from filling memory.
const MAX_REFUSED: usize = 256;

#[derive(Default)]
pub(crate) struct Unproven {
    places: Vec<(Prefix, Instant)>,
    /// A dialer repeats its first packet until the Retry arrives. If a copy found a free place, it would start a
    /// handshake that the dialer has given up, and which counts against the limits of its address until the timeout.
    refused: VecDeque<ConnectionId>,
}

impl Unproven {
    /// Counts the handshake `id` from `ip`. False if there is no room for it, or was none for its earlier packets.
    pub(crate) fn admit(&mut self, now: Instant, ip: IpAddr, id: ConnectionId) -> bool {
        if self.refused.contains(&id) {
            return false;
        }

        self.places.retain(|(_, until)| now < *until);
        let near = self.places.iter().filter(|(other, _)| *other == network(ip)).count();
        if self.places.len() < MAX_UNPROVEN && near < MAX_UNPROVEN_PER_NETWORK {
            self.places.push((network(ip), now.saturating_add(MEMORY)));
            return true;
        }

        if self.refused.len() == MAX_REFUSED {
            self.refused.pop_front();
        }
        self.refused.push_back(id);
        false
    }

    /// Frees the place of a handshake that has succeeded.
    pub(crate) fn prove(&mut self, ip: IpAddr) {
        if let Some(place) = self.places.iter().position(|(other, _)| *other == network(ip)) {
            self.places.remove(place);
        }
    }
}

fn network(ip: IpAddr) -> Prefix {
    let ip = ip.to_canonical();
    Prefix::host(ip).coarser(if ip.is_ipv4() { 24 } else { 48 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_refusals_are_remembered() {
        let ip = IpAddr::from([192, 0, 2, 1]);
        let id = |number: usize| ConnectionId::new(&number.to_be_bytes());
        let first_refused = MAX_UNPROVEN_PER_NETWORK;
        let mut unproven = Unproven::default();
        for number in 0..=first_refused + MAX_REFUSED {
            unproven.admit(Instant::EPOCH, ip, id(number));
        }

        unproven.prove(ip);
        assert!(!unproven.admit(Instant::EPOCH, ip, id(first_refused + 1)));
        assert!(unproven.admit(Instant::EPOCH, ip, id(first_refused)));
    }
}
