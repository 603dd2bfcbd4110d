//! A lost update after a restart.
//!
//! Three replicas count visits with a grow-only counter. Each increments its own slot and sends all slots to the others,
//! which keep the maximum of each.
//!
//! * Bug: a replica starts from zero, and relies on the others to tell it its old count.
//! * Exposed by: a crash. Visits that it counts before it hears from them vanish in the maximum.
//! * Fix: a replica stores the slots before it confirms a visit.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use crate::{
    exhibit::App,
    host::{Host, SECOND},
};

/// The visits that each replica has counted.
type Slots = BTreeMap<u32, u64>;

pub(crate) struct LostUpdate {
    is_fixed: bool,
    confirmed: AtomicU64,
    /// The total that each host shows.
    totals: Mutex<BTreeMap<u32, u64>>,
}

impl App for LostUpdate {
    const NAME: &str = "lost-update";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "every confirmed visit is counted";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed, confirmed: 0.into(), totals: Mutex::default() }
    }

    async fn run(&self, host: &Host) {
        let mut slots: Slots = host.load("slots").await;
        loop {
            let tick = host.after(SECOND);
            while let Some(theirs) = host.receive::<Slots>(tick).await {
                for (replica, count) in theirs {
                    let slot = slots.entry(replica).or_default();
                    *slot = count.max(*slot);
                }
                host.progress();
            }
            if host.has_users() {
                *slots.entry(host.number).or_default() += 1;
                if self.is_fixed {
                    host.save("slots", &slots).await;
                }
                self.confirmed.fetch_add(1, Relaxed);
            }
            host.send(&host.others(), &slots);
            self.totals.lock().unwrap().insert(host.number, slots.values().sum());
        }
    }

    fn settled(&self) -> Result<(), String> {
        let confirmed = self.confirmed.load(Relaxed);
        match self.totals.lock().unwrap().iter().find(|(_, total)| **total < confirmed) {
            Some((host, total)) => Err(format!("host {host} shows {total} of {confirmed}")),
            None => Ok(()),
        }
    }
}
