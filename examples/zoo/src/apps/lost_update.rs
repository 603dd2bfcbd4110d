//! A lost update after a restart.
//!
//! Three replicas count visits with a grow-only counter. Each increments its own slot and sends all slots to the others,
//! which keep the maximum of each.
//!
//! * Bug: a replica starts from zero, and relies on the others to tell it its old count.
//! * Exposed by: a crash. Visits that it counts before it hears from them vanish in the maximum.
//! * Fix: a replica stores the slots before it confirms a visit.

use std::collections::BTreeMap;

use septa::sim::Context;

use crate::{
    exhibit::App,
    files,
    host::{Host, SECOND},
};

/// The visits that each replica has counted.
type Slots = BTreeMap<u32, u64>;

/// The records with which the promise is checked.
#[derive(Default)]
struct Records {
    /// The number of visits that any replica has confirmed.
    confirmed: u64,
    /// The total that each host shows.
    totals: BTreeMap<u32, u64>,
}

pub(crate) struct LostUpdate {
    is_fixed: bool,
}

impl App for LostUpdate {
    const NAME: &str = "lost-update";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "every confirmed visit is counted";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed }
    }

    async fn run(&self, host: &Host) {
        let mut slots: Slots = files::load(&host.cx, "slots").await;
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
                    files::save(&host.cx, "slots", &slots).await;
                }
                host.cx.shared(|records: &mut Records| records.confirmed += 1);
            }
            host.send(&host.others, &slots);
            host.cx.shared(|records: &mut Records| records.totals.insert(host.number, slots.values().sum()));
        }
    }

    fn settled(cx: &Context) -> Result<(), String> {
        let confirmed = cx.shared(|records: &mut Records| records.confirmed);
        let totals = cx.shared(|records: &mut Records| records.totals.clone());
        match totals.iter().find(|(_, total)| **total < confirmed) {
            Some((host, total)) => Err(format!("host {host} shows {total} of {confirmed}")),
            None => Ok(()),
        }
    }
}
