//! A deleted key that returns.
//!
//! Three replicas hold a set of keys. Every 2 s, each adds a key or deletes one, and sends its set to the others. A
//! deleted key leaves a tombstone, which wins over the key in a merge.
//!
//! * Bug: tombstones are purged after 10 s, when every replica is assumed to have seen them.
//! * Exposed by: a replica that is cut off or down for longer, and still has the key. Or by a clock that is ahead.
//! * Fix: keep the tombstones. Purging one is safe only after every replica has confirmed it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{
    exhibit::App,
    files,
    host::{Host, SECOND},
};

const GRACE: Duration = Duration::from_secs(10);

/// Each key, with the time of day of its deletion if it is a tombstone. Keys are never used again.
type Set = BTreeMap<u64, Option<Duration>>;

/// The records with which the promise is checked.
#[derive(Default)]
struct Records {
    /// Each host with each key that it has stored as deleted.
    deleted: BTreeSet<(u32, u64)>,
}

pub(crate) struct DeletedKey {
    is_fixed: bool,
}

impl App for DeletedKey {
    const NAME: &str = "deleted-key";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "a deleted key stays deleted";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed }
    }

    async fn run(&self, host: &Host) {
        let mut set: Set = files::load(&host.cx, "set").await;
        loop {
            let tick = host.after(2 * SECOND);
            while let Some(theirs) = host.receive::<Set>(tick).await {
                for (key, deleted) in theirs {
                    let ours = set.entry(key).or_default();
                    *ours = deleted.max(*ours);
                }
                host.progress();
            }

            let now = host.cx.unix_time();
            let live: Vec<u64> = set.iter().filter(|(_, deleted)| deleted.is_none()).map(|(key, _)| *key).collect();
            if live.len() < 5 {
                set.insert(host.cx.random(0..u64::MAX), None);
            } else {
                let index = host.cx.random(0..live.len() as u64);
                set.insert(live[index as usize], Some(now));
            }
            if !self.is_fixed {
                set.retain(|_, deleted| deleted.is_none_or(|deleted| now < deleted + GRACE));
            }

            files::save(&host.cx, "set", &set).await;
            host.send(&host.others, &set);
            check(host, &set);
        }
    }
}

fn check(host: &Host, set: &Set) {
    for (key, deleted) in set {
        if deleted.is_some() {
            host.cx.shared(|records: &mut Records| records.deleted.insert((host.number, *key)));
        } else if host.cx.shared(|records: &mut Records| records.deleted.contains(&(host.number, *key))) {
            host.blame(format!("key {key} is back"));
        }
    }
}
