//! The addresses that hosts and routers currently have.

use std::{collections::BTreeMap, net::IpAddr, task::Waker};

use septa_core::Instant;

use super::Router;
use crate::ids::{Alias, HostId, parse_private};

/// The first byte of the original address of a public host.
const HOSTS: u8 = 11;
/// The first byte of the original address of a router.
const ROUTERS: u8 = 12;

/// The owner of an address.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Owner {
    Host(HostId),
    Router(Router),
}

impl Owner {
    /// Each public address has a /24 of its own, so that they count as different networks.
    pub(super) fn public_ip(self, alias: Alias) -> IpAddr {
        let (first, number) = match self {
            Self::Host(host) => (HOSTS, u16::try_from(host).unwrap_or(u16::MAX)),
            Self::Router(router) => (ROUTERS, router.0),
        };
        let [high, low] = number.to_be_bytes();
        [first + alias as u8, high, low, 1].into()
    }

    /// Returns the owner of a private or public address, whether or not it currently has that address.
    pub(super) fn of(ip: IpAddr) -> Option<(Self, Alias)> {
        if let Some((host, alias)) = parse_private(ip) {
            return Some((Self::Host(host), alias));
        }

        let IpAddr::V4(ip) = ip else { return None };
        let [first, high, low, 1] = ip.octets() else { return None };
        let number = u16::from_be_bytes([high, low]);
        let alias_from = |base: u8| Alias::from_value(first.checked_sub(base)?.into());
        match alias_from(HOSTS) {
            Some(alias) => Some((Self::Host(number.into()), alias)),
            None => Some((Self::Router(Router(number)), alias_from(ROUTERS)?)),
        }
    }
}

#[derive(Default)]
pub(crate) struct Addresses {
    /// Has an entry only for the owners that a fault has struck.
    changes: BTreeMap<Owner, Changes>,
    /// The tasks that wait for a change.
    watchers: BTreeMap<Owner, Vec<Waker>>,
}

#[derive(Default)]
struct Changes {
    active_new_ips: u32,
    active_extra_ips: u32,
    has_extra_ip: bool,
    changed_at: Option<Instant>,
}

impl Addresses {
    /// Returns the valid addresses, with the default source first.
    pub(super) fn aliases(&self, owner: Owner) -> &'static [Alias] {
        match self.changes.get(&owner) {
            Some(Changes { active_new_ips: 1.., .. }) => &[Alias::New],
            Some(Changes { active_extra_ips: 1.., .. }) => &[Alias::Extra, Alias::Original],
            Some(Changes { has_extra_ip: true, .. }) => &[Alias::Original, Alias::Extra],
            _ => &[Alias::Original],
        }
    }

    pub(super) fn default_source(&self, owner: Owner) -> Alias {
        self.aliases(owner)[0]
    }

    /// Whether the address belongs to a host or a router that does not currently have it.
    pub(crate) fn is_vacant(&self, ip: IpAddr) -> bool {
        Owner::of(ip).is_some_and(|(owner, alias)| !self.aliases(owner).contains(&alias))
    }

    /// Returns whether the address has changed. Faults that overlap share one address.
    pub(crate) fn begin_new_ip(&mut self, now: Instant, owner: Owner) -> bool {
        let changes = self.change(now, owner);
        changes.active_new_ips += 1;
        changes.active_new_ips == 1
    }

    /// Returns whether the original address is back.
    pub(crate) fn end_new_ip(&mut self, now: Instant, owner: Owner) -> bool {
        let changes = self.change(now, owner);
        changes.active_new_ips = changes.active_new_ips.saturating_sub(1);
        changes.active_new_ips == 0
    }

    pub(crate) fn begin_extra_ip(&mut self, now: Instant, host: HostId) {
        let changes = self.change(now, Owner::Host(host));
        changes.active_extra_ips += 1;
        changes.has_extra_ip = true;
    }

    pub(crate) fn end_extra_ip(&mut self, host: HostId) {
        if let Some(changes) = self.changes.get_mut(&Owner::Host(host)) {
            changes.active_extra_ips -= 1;
        }
    }

    /// Returns the time of the last change of a host's addresses.
    pub(crate) fn changed_at(&self, host: HostId) -> Option<Instant> {
        self.changes.get(&Owner::Host(host))?.changed_at
    }

    /// Wakes a task at the next change of a host's addresses.
    pub(crate) fn watch(&mut self, host: HostId, waker: &Waker) {
        let watchers = self.watchers.entry(Owner::Host(host)).or_default();
        if !watchers.iter().any(|watcher| watcher.will_wake(waker)) {
            watchers.push(waker.clone());
        }
    }

    /// Lets a host list its interfaces again, as a real one does each second.
    pub(crate) fn touch(&mut self, now: Instant, host: HostId) {
        self.change(now, Owner::Host(host));
    }

    fn change(&mut self, now: Instant, owner: Owner) -> &mut Changes {
        for watcher in self.watchers.remove(&owner).unwrap_or_default() {
            watcher.wake();
        }

        let changes = self.changes.entry(owner).or_default();
        changes.changed_at = Some(now);
        changes
    }
}
