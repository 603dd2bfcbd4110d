//! Last writer wins, without a tie-break.
//!
//! Five replicas hold a map, and take turns to write a random key. A write increments the version of its key. After its
//! turn, a replica sends its map to the others, which keep the higher version of each key.
//!
//! * Bug: of two values with the same version, each replica keeps the one that it saw first.
//! * Exposed by: a partition or a restart, so that two replicas write a key without knowing of each other.
//! * Fix: the greater value wins a tie.

use std::collections::BTreeMap;

use septa::sim::Context;
use serde::{Deserialize, Serialize};

use crate::{
    exhibit::App,
    host::{Host, SECOND},
};

const KEYS: u64 = 20;

#[derive(Clone, Copy, PartialEq, Default, Debug, Serialize, Deserialize)]
struct Entry {
    version: u64,
    value: u64,
}

type Map = BTreeMap<u64, Entry>;

/// The records with which the promise is checked.
#[derive(Default)]
struct Records {
    /// The map of each host.
    replicas: BTreeMap<u32, Map>,
}

pub(crate) struct LastWriter {
    is_fixed: bool,
}

impl App for LastWriter {
    const NAME: &str = "last-writer";
    const HOSTS: u32 = 5;
    const PROMISE: &str = "the replicas converge";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed }
    }

    async fn run(&self, host: &Host) {
        let mut map = Map::new();
        let mut turn = host.after(SECOND * (Self::HOSTS + host.number));
        loop {
            host.cx.shared(|records: &mut Records| records.replicas.insert(host.number, map.clone()));
            if let Some(theirs) = host.receive(turn).await {
                self.merge(&mut map, theirs);
                host.progress();
                continue;
            }

            if host.has_users() {
                let entry = map.entry(host.cx.random(0..KEYS)).or_default();
                *entry = Entry { version: entry.version + 1, value: host.cx.random(0..1000) };
            }
            host.send(&host.others, &map);
            turn = host.after(SECOND * Self::HOSTS);
        }
    }

    fn settled(cx: &Context) -> Result<(), String> {
        let replicas = cx.shared(|records: &mut Records| records.replicas.clone());
        for key in 0..KEYS {
            let entries: Vec<_> = replicas.values().map(|map| map.get(&key)).collect();
            if entries.iter().any(|entry| *entry != entries[0]) {
                return Err(format!("key {key} is {entries:?}"));
            }
        }
        Ok(())
    }
}

impl LastWriter {
    fn merge(&self, map: &mut Map, theirs: Map) {
        for (key, new) in theirs {
            let old = map.entry(key).or_default();
            let wins_tie = self.is_fixed && new.value > old.value;
            if new.version > old.version || new.version == old.version && wins_tie {
                *old = new;
            }
        }
    }
}
