//! Sets of hosts, for the sides of a split.

use std::{collections::BTreeSet, fmt, num::NonZeroU32};

use serde::{Deserialize, Serialize};

use crate::ids::MAX_HOSTS;

/// Maximum number of ranges in a set, which keeps [`Fault`](super::Fault) small and `Copy`.
const RANGES: usize = 8;

/// A set of hosts. Plans write it as `1,2` or `1,5-9`.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hosts([(u16, u16); RANGES]);

impl Hosts {
    /// Returns sets that together hold these hosts: one set, unless they form more than eight ranges.
    pub(crate) fn covering(hosts: &BTreeSet<NonZeroU32>) -> Vec<Self> {
        let mut ranges: Vec<(u16, u16)> = Vec::new();
        for host in hosts.iter().filter_map(|host| u16::try_from(host.get()).ok()) {
            match ranges.last_mut() {
                Some((_, last)) if *last == host - 1 => *last = host,
                _ => ranges.push((host, host)),
            }
        }
        // Unused ranges hold only 0, which is no host.
        let set = |ranges: &[_]| Self(std::array::from_fn(|index| ranges.get(index).copied().unwrap_or_default()));
        ranges.chunks(RANGES).map(set).collect()
    }

    /// Iterates over the hosts in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = NonZeroU32> + use<> {
        self.0.into_iter().flat_map(|(first, last)| first..=last).filter_map(|host| NonZeroU32::new(host.into()))
    }

    pub(crate) fn contains(&self, host: u32) -> bool {
        host > 0 && self.0.iter().any(|(first, last)| (u32::from(*first)..=u32::from(*last)).contains(&host))
    }
}

/// Parses a list such as `1,2,5-9`.
pub(super) fn read(list: &str) -> Result<BTreeSet<NonZeroU32>, String> {
    let mut hosts = BTreeSet::new();
    for part in list.split(',') {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let (first, last) = (super::text::host(first)?.get(), super::text::host(last)?.get());
        if first > last || last > MAX_HOSTS {
            return Err(format!("'{part}' is not a range of hosts from 1 to {MAX_HOSTS}"));
        }
        hosts.extend((first..=last).filter_map(NonZeroU32::new));
    }
    Ok(hosts)
}

impl fmt::Display for Hosts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let range = |(first, last): &(u16, u16)| match last - first {
            0..4 => Vec::from_iter((*first..=*last).map(|host| host.to_string())).join(","),
            _ => format!("{first}-{last}"),
        };
        f.write_str(&Vec::from_iter(self.0.iter().filter(|(first, _)| *first > 0).map(range)).join(","))
    }
}

impl fmt::Debug for Hosts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
