//! The local addresses of this machine, learned from its connections and from the scheduler.

use alloc::vec::Vec;
use core::{mem, net::IpAddr, time::Duration};

use crate::{Instant, Multiaddr, collections::OrdSet, node::Scope};

/// Maximum number of remembered addresses; further ones are left out until others expire. A peer that reaches a machine
/// with a whole network of addresses could otherwise cause a new signed record for each.
const MAX_INTERFACES: usize = 16;
/// Maximum number of [spare](Interfaces::spare) addresses of each IP version. Each dead one delays a peer's dial.
const MAX_SPARE: usize = 2;
/// How long an unused address is remembered. A machine that moves to another network gets new ones.
const KEEP: Duration = Duration::from_secs(3600);

/// The addresses of this machine that connections use or have used.
///
/// A listener on all addresses does not know them. Peers that connect to different ones must still get the same record.
#[derive(Debug, Default)]
pub(super) struct Interfaces {
    used: Vec<Interface>,
    /// The latest addresses that the machine has lost, at most [`MAX_INTERFACES`]. A listener, a dead connection or NAT
    /// traversal can still name them.
    lost: Vec<IpAddr>,
    /// The last list of all addresses, if the scheduler supplies them.
    listed: Vec<IpAddr>,
    /// The IPs of the listeners on all addresses, when a peer was last told them.
    pub(super) wildcards: Vec<IpAddr>,
}

#[derive(Debug)]
struct Interface {
    ip: IpAddr,
    last_used: Instant,
}

impl Interfaces {
    /// Notes that a connection uses `ip`. `in_use` returns the addresses of all connections; called only if one is old.
    pub(super) fn note(&mut self, now: Instant, ip: IpAddr, in_use: impl FnOnce() -> OrdSet<IpAddr>) {
        if let Some(known) = self.used.iter_mut().find(|known| known.ip == ip) {
            known.last_used = now;
        }

        let is_old = |known: &Interface| now.saturating_duration_since(known.last_used) >= KEEP;
        if self.used.iter().any(is_old) {
            let in_use = in_use();
            let is_used = |ip: IpAddr| in_use.contains(&ip) || in_use.contains(&ip.to_canonical());
            for known in self.used.iter_mut().filter(|known| is_used(known.ip)) {
                known.last_used = now;
            }
            self.used.retain(|known| !is_old(known));
        }

        if self.used.len() < MAX_INTERFACES && !self.is_lost(ip) && self.used.iter().all(|known| known.ip != ip) {
            self.used.push(Interface { ip, last_used: now });
        }
    }

    /// Handles the list of the machine's addresses. True if it may change those that are announced.
    pub(super) fn handle_list(&mut self, now: Instant, ips: &[IpAddr]) -> bool {
        let spare_before = self.spare(true);
        let before = mem::replace(&mut self.listed, ips.to_vec());
        let lost_before = self.lost.clone();
        self.lost.retain(|ip| !ips.contains(ip));
        self.lost.extend(before.iter().filter(|ip| !ips.contains(ip)));
        self.lost.drain(..self.lost.len().saturating_sub(MAX_INTERFACES));

        let mut has_changed = self.lost != lost_before;
        // A successor takes the place of a lost address, for the peers whose connections have survived.
        for new in ips.iter().filter(|ip| !before.contains(ip) && !lost_before.contains(ip) && !ip.is_loopback()) {
            let is_known = self.used.iter().any(|known| known.ip == *new);
            let is_replaced = |old: &&mut Interface| self.lost.contains(&old.ip) && old.ip.is_ipv4() == new.is_ipv4();
            if let Some(old) = self.used.iter_mut().find(is_replaced).filter(|_| !is_known) {
                *old = Interface { ip: *new, last_used: now };
                has_changed = true;
            }
        }
        has_changed || self.spare(true) != spare_before
    }

    /// The addresses that listeners serve and no connection has used, for a peer whose path dies.
    ///
    /// Private ones reveal the network, and often belong to a bridge whose address the peer's machine has too. So only
    /// a near peer gets them, and only for an IP version of which no address is in use.
    pub(super) fn spare(&self, is_near: bool) -> Vec<IpAddr> {
        let mut spare: Vec<IpAddr> = Vec::new();
        for scope in [Scope::Global, Scope::Network] {
            for ip in self.listed.iter().filter(|ip| scope_of(**ip) == Some(scope)) {
                let has_version = |other: &IpAddr| other.is_ipv4() == ip.is_ipv4();
                let is_current = |used: IpAddr| !used.is_loopback() && self.listed.contains(&used);
                let is_wanted = match scope {
                    Scope::Global => self.iter().all(|used| used != *ip),
                    _ => is_near && !self.iter().filter(has_version).any(is_current),
                };
                let has_room = spare.iter().copied().filter(has_version).count() < MAX_SPARE;
                if is_wanted && has_room && self.wildcards.iter().any(has_version) {
                    spare.push(*ip);
                }
            }
        }
        spare
    }

    /// The remembered addresses that are public and listed.
    pub(super) fn public(&self) -> impl Iterator<Item = IpAddr> {
        self.iter().filter(|ip| self.listed.contains(ip) && scope_of(*ip) == Some(Scope::Global))
    }

    pub(super) fn is_lost(&self, ip: IpAddr) -> bool {
        self.lost.contains(&ip)
    }

    /// The remembered addresses, which can include lost ones.
    pub(super) fn iter(&self) -> impl Iterator<Item = IpAddr> {
        self.used.iter().map(|known| known.ip)
    }
}

/// `None` for a link-local IPv6 address, which cannot be dialed without its zone.
fn scope_of(ip: IpAddr) -> Option<Scope> {
    match ip {
        IpAddr::V6(ip) if ip.is_unicast_link_local() => None,
        _ => Scope::of(&Multiaddr::from_socket_addr((ip, 0).into())),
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
        let unused = OrdSet::new;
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
    fn a_lost_address_returns_or_gives_its_place_to_a_new_one() {
        let mut interfaces = Interfaces::default();
        interfaces.note(at(0), ip(1), OrdSet::new);
        assert!(!interfaces.handle_list(at(0), &[ip(1), ip(2)]));
        assert!(interfaces.handle_list(at(1), &[ip(2)]) && interfaces.is_lost(ip(1)));
        assert!(interfaces.handle_list(at(2), &[ip(1), ip(2)]) && !interfaces.is_lost(ip(1)));
        assert!(interfaces.handle_list(at(3), &[ip(2), ip(3)]));
        interfaces.note(at(3), ip(1), OrdSet::new);
        assert_eq!(ips(&interfaces), [ip(3)]);
    }

    fn parse(ips: &str) -> Vec<IpAddr> {
        ips.split_whitespace().map(|ip| ip.parse().unwrap()).collect()
    }

    #[test]
    fn two_addresses_of_each_version_are_spare_and_private_ones_only_for_near_peers() {
        for (used, listed, far, near) in [
            ("2a00::1", "::1 127.0.0.1 2a00::1 11.0.0.1", "11.0.0.1", ""),
            ("11.0.0.1", "11.0.0.1 11.0.0.2 11.0.0.3 11.0.0.4 2a00::1", "11.0.0.2 11.0.0.3 2a00::1", ""),
            ("fd00::1", "fd00::1 10.0.0.1", "", "10.0.0.1"),
            ("10.0.0.1", "10.0.0.1 172.17.0.1 fe80::1", "", ""),
        ] {
            let mut interfaces = Interfaces { wildcards: parse("0.0.0.0 ::"), ..Interfaces::default() };
            interfaces.note(at(0), used.parse().unwrap(), OrdSet::new);
            let all = [parse(far), parse(near)].concat();

            assert_eq!(interfaces.handle_list(at(0), &parse(listed)), !all.is_empty(), "{listed}");
            assert_eq!(interfaces.spare(false), parse(far));
            assert_eq!(interfaces.spare(true), all);
            assert!(!interfaces.handle_list(at(1), &parse(listed)));
        }
    }

    #[test]
    fn the_last_sixteen_lost_addresses_are_remembered() {
        let mut interfaces = Interfaces::default();
        (0..=20).for_each(|last| assert_eq!(interfaces.handle_list(at(0), &[ip(last)]), last > 0));
        assert_eq!(interfaces.lost, (4..20).map(ip).collect::<Vec<_>>());
    }

    #[test]
    fn at_most_sixteen_addresses_are_remembered() {
        let mut interfaces = Interfaces::default();
        (0..20).for_each(|last| interfaces.note(at(0), ip(last), OrdSet::new));
        assert_eq!(ips(&interfaces), (0..16).map(ip).collect::<Vec<_>>());
    }
}
