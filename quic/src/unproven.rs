//! Limits the handshakes whose source address may be forged.
//!
//! The node limits and bans by address, so forged packets must hardly ever reach it. Beyond these limits, a peer first
//! proves its address by a Retry packet, which costs it a round trip and this end no memory.

use std::{net::IpAddr, time::Duration};

use septa_core::{Instant, node::Prefix};

/// Maximum number of such handshakes. Stops forged packets from taking the node's places and its CPU time.
pub(crate) const MAX_UNPROVEN: usize = 16;
/// Maximum number of them from one IPv4 /24 or IPv6 /48. Stops forged packets from using up the rate of a victim.
pub(crate) const MAX_UNPROVEN_PER_NETWORK: usize = 2;
/// How long one counts unless it succeeds. A quick failure must not free its place.
pub(crate) const MEMORY: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Unproven(Vec<(Prefix, Instant)>);

impl Unproven {
    /// Counts a handshake from `ip`. False if there is no room for it.
    pub(crate) fn admit(&mut self, now: Instant, ip: IpAddr) -> bool {
        self.0.retain(|(_, until)| now < *until);
        let near = self.0.iter().filter(|(other, _)| *other == network(ip)).count();
        let has_room = self.0.len() < MAX_UNPROVEN && near < MAX_UNPROVEN_PER_NETWORK;
        self.0.extend(has_room.then(|| (network(ip), now.saturating_add(MEMORY))));
        has_room
    }

    /// Frees the place of a handshake that has succeeded.
    pub(crate) fn prove(&mut self, ip: IpAddr) {
        let place = self.0.iter().position(|(other, _)| *other == network(ip));
        place.into_iter().for_each(|place| _ = self.0.remove(place));
    }
}

fn network(ip: IpAddr) -> Prefix {
    let ip = ip.to_canonical();
    Prefix::host(ip).coarser(if ip.is_ipv4() { 24 } else { 48 })
}
