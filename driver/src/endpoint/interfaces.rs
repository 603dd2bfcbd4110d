//! The local addresses of this machine, learned from its connections.

use std::{collections::BTreeSet, net::IpAddr, time::Duration};

use septa_core::Instant;

/// Maximum number of remembered addresses; further ones are left out until others expire. A peer that reaches a machine
/// with a whole network of addresses could otherwise cause a new signed record for each.
pub(crate) const MAX_INTERFACES: usize = 16;
/// How long an unused address is remembered. A machine that moves to another network gets new ones.
const KEEP: Duration = Duration::from_secs(3600);

/// The addresses of this machine that connections use or have used.
///
/// A listener on all addresses does not know them. Peers that connect to different ones must still get the same record.
#[derive(Debug, Default)]
pub(crate) struct Interfaces(Vec<Interface>);

#[derive(Debug)]
struct Interface {
    ip: IpAddr,
    last_used: Instant,
}

impl Interfaces {
    /// Notes that a connection uses `ip`. `in_use` returns the addresses of all connections; called only if one is old.
    pub(crate) fn note(&mut self, now: Instant, ip: IpAddr, in_use: impl FnOnce() -> BTreeSet<IpAddr>) {
        if let Some(known) = self.0.iter_mut().find(|known| known.ip == ip) {
            known.last_used = now;
        }
        let is_old = |known: &Interface| now.saturating_duration_since(known.last_used) >= KEEP;
        if self.0.iter().any(is_old) {
            let in_use = in_use();
            self.0.iter_mut().filter(|known| in_use.contains(&known.ip)).for_each(|known| known.last_used = now);
            self.0.retain(|known| !is_old(known));
        }
        if self.0.len() < MAX_INTERFACES && self.0.iter().all(|known| known.ip != ip) {
            self.0.push(Interface { ip, last_used: now });
        }
    }

    /// The remembered addresses.
    pub(crate) fn iter(&self) -> impl Iterator<Item = IpAddr> {
        self.0.iter().map(|known| known.ip)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::EPOCH.saturating_add(Duration::from_secs(seconds))
    }

    fn ip(last: u8) -> IpAddr {
        [10, 0, 0, last].into()
    }

    fn ips(interfaces: &Interfaces) -> Vec<IpAddr> {
        interfaces.iter().collect()
    }

    #[test]
    fn an_address_that_no_connection_uses_is_forgotten_after_an_hour() {
        let mut interfaces = Interfaces::default();
        let unused = BTreeSet::new;
        interfaces.note(at(0), ip(1), unused);
        interfaces.note(at(0), ip(2), unused);
        interfaces.note(at(3000), ip(2), unused);
        interfaces.note(at(3599), ip(3), unused);
        assert_eq!(ips(&interfaces), [ip(1), ip(2), ip(3)]);
        interfaces.note(at(3600), ip(3), || [ip(1)].into());
        assert_eq!(ips(&interfaces), [ip(1), ip(2), ip(3)], "a connection still uses the first");
        interfaces.note(at(7200), ip(3), unused);
        assert_eq!(ips(&interfaces), [ip(3)]);
    }

    #[test]
    fn at_most_sixteen_addresses_are_remembered() {
        let mut interfaces = Interfaces::default();
        (0..20).for_each(|last| interfaces.note(at(0), ip(last), BTreeSet::new));
        assert_eq!(ips(&interfaces), (0..16).map(ip).collect::<Vec<_>>());
    }
}
