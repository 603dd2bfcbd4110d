//! The limits on connections and sessions. An address stands for an IPv4 address or an IPv6 /64.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use septa_core::node::{Prefix, Rate};
use ssh_key::public::KeyData;
use tokio::time::Instant;

/// Maximum number of connections before their login, in all and for one address. Stops idle sockets from piling up.
const MAX_LOGINS: (usize, usize) = (32, 4);
/// Maximum number of sessions of one key. Stops one guest from filling the room.
const MAX_SESSIONS_PER_KEY: usize = 4;
/// New connections of one address. Stops it from using up the CPU with key exchanges.
const CONNECTIONS: Rate = Rate { burst: 8, interval: Duration::from_secs(1) };
/// Maximum number of addresses whose rate is tracked. At the limit, the lowest one gets a fresh start.
const MAX_ADDRESSES: usize = 4096;

pub(super) struct Gate {
    start: Instant,
    /// When the bucket of each address is full again.
    buckets: Mutex<BTreeMap<Prefix, septa_core::Instant>>,
    logins: Places<Prefix>,
    sessions: Places<Prefix>,
    keys: Places<KeyData>,
}

impl Gate {
    pub(super) fn new(max_sessions: usize, per_address: usize) -> Self {
        Self {
            start: Instant::now(),
            buckets: Mutex::default(),
            logins: Places::new(MAX_LOGINS),
            sessions: Places::new((max_sessions, per_address)),
            keys: Places::new((max_sessions, MAX_SESSIONS_PER_KEY)),
        }
    }

    /// Returns the place of a connection until its login.
    pub(super) fn admit_connection(&self, now: Instant, ip: IpAddr) -> Result<Place<Prefix>, &'static str> {
        let (now, address) = (septa_core::Instant::EPOCH.saturating_add(now - self.start), Prefix::host(ip));
        let place = self
            .logins
            .take(address, ["too many others are logging in", "too many of its connections are logging in"])?;
        let mut buckets = self.buckets.lock().unwrap_or_else(PoisonError::into_inner);
        let full_at =
            CONNECTIONS.take(buckets.get(&address).copied().unwrap_or(now), now).ok_or("it connects too often")?;
        buckets.retain(|_, full_at| now < *full_at);
        if buckets.len() >= MAX_ADDRESSES {
            buckets.pop_first();
        }
        buckets.insert(address, full_at);
        Ok(place)
    }

    /// Returns the places of a session, or the words for the guest.
    pub(super) fn admit_session(
        &self,
        ip: IpAddr,
        key: KeyData,
    ) -> Result<(Place<Prefix>, Place<KeyData>), &'static str> {
        const FULL: &str = "the room is full; try again later";
        let of_address =
            self.sessions.take(Prefix::host(ip), [FULL, "your address has too many sessions; close one"])?;
        Ok((of_address, self.keys.take(key, [FULL, "your key has too many sessions; close one"])?))
    }
}

struct Places<K> {
    /// In all, and for each holder.
    max: (usize, usize),
    holders: Arc<Mutex<Vec<K>>>,
}

/// Dropping it frees the place.
pub(super) struct Place<K: PartialEq>(K, Arc<Mutex<Vec<K>>>);

impl<K: PartialEq + Clone> Places<K> {
    fn new(max: (usize, usize)) -> Self {
        Self { max, holders: Arc::default() }
    }

    fn take(&self, holder: K, [all, own]: [&'static str; 2]) -> Result<Place<K>, &'static str> {
        let mut holders = self.holders.lock().unwrap_or_else(PoisonError::into_inner);
        if holders.iter().filter(|other| **other == holder).count() >= self.max.1 {
            return Err(own);
        } else if holders.len() >= self.max.0 {
            return Err(all);
        }
        holders.push(holder.clone());
        Ok(Place(holder, self.holders.clone()))
    }
}

impl<K: PartialEq> Drop for Place<K> {
    fn drop(&mut self) {
        let mut holders = self.1.lock().unwrap_or_else(PoisonError::into_inner);
        holders.iter().position(|other| *other == self.0).map(|index| holders.swap_remove(index));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(network: usize, host: u16) -> IpAddr {
        [0x2001, 0xdb8, 0, network as u16, 0, 0, 0, host].into()
    }

    #[test]
    fn logins_are_bounded_in_all_and_for_each_network() {
        let (gate, now) = (Gate::new(1, 1), Instant::now());
        let admit =
            |network| Vec::from_iter((0..9).map_while(|host| gate.admit_connection(now, ip(network, host)).ok()));
        let mut places = Vec::from_iter((0..9).map(admit));
        assert_eq!(Vec::from_iter(places.iter().map(Vec::len)), [4, 4, 4, 4, 4, 4, 4, 4, 0]);
        places[0].pop();
        assert_eq!(admit(9).len(), 1);
    }

    #[test]
    fn an_address_connects_eight_times_at_once_and_then_once_a_second() {
        let (gate, now) = (Gate::new(1, 1), Instant::now());
        let admitted = |at| (0..20).filter(|host| gate.admit_connection(at, ip(0, *host)).is_ok()).count();
        assert_eq!([now, now + CONNECTIONS.interval].map(admitted), [8, 1]);
        (1..=MAX_ADDRESSES).for_each(|network| drop(gate.admit_connection(now, ip(network, 1)).unwrap()));
        assert_eq!(gate.buckets.lock().unwrap().len(), MAX_ADDRESSES);
    }
}
