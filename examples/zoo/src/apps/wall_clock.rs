//! A timeout by the wall clock.
//!
//! Two sensors each take a reading every half second. They send a batch to host 1 when its first reading is 2 s old.
//!
//! * Bug: the age of a batch is measured by the time of day.
//! * Exposed by: a clock that is set back. The batch then waits until the clock has caught up.
//! * Fix: measure durations by the monotonic clock.

use std::{collections::BTreeMap, time::Duration};

use septa::{Instant, sim::Context};

use crate::{
    exhibit::App,
    host::{Host, SECOND},
};

const COLLECTOR: u32 = 1;
const LINGER: Duration = Duration::from_secs(2);

/// The records with which the promise is checked.
#[derive(Default)]
struct Records {
    /// The number of readings that each sensor has not delivered.
    waiting: BTreeMap<u32, usize>,
}

pub(crate) struct WallClock {
    is_fixed: bool,
}

impl App for WallClock {
    const NAME: &str = "wall-clock";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "every batch is sent";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed }
    }

    async fn run(&self, host: &Host) {
        if host.number == COLLECTOR { collect(host).await } else { self.measure(host).await }
    }

    fn settled(cx: &Context) -> Result<(), String> {
        let waiting = cx.shared(|records: &mut Records| records.waiting.clone());
        match waiting.iter().find(|(_, readings)| **readings > 0) {
            Some((host, readings)) => Err(format!("host {host} holds {readings} readings")),
            None => Ok(()),
        }
    }
}

impl WallClock {
    async fn measure(&self, host: &Host) {
        let mut batch = Vec::new();
        let mut deadline = Duration::ZERO;
        loop {
            if host.has_users() {
                if batch.is_empty() {
                    deadline = self.clock(host) + LINGER;
                }
                batch.push(host.cx.random(0..100));
            }
            if !batch.is_empty() && self.clock(host) >= deadline {
                host.insist::<()>(COLLECTOR, &batch).await;
                batch.clear();
            }

            host.cx.shared(|records: &mut Records| records.waiting.insert(host.number, batch.len()));
            host.progress();
            host.cx.sleep(SECOND / 2).await;
        }
    }

    fn clock(&self, host: &Host) -> Duration {
        if self.is_fixed { host.cx.now().saturating_duration_since(Instant::EPOCH) } else { host.cx.unix_time() }
    }
}

async fn collect(host: &Host) {
    loop {
        let (_readings, reply) = host.next_request::<Vec<u64>>().await;
        reply.send(&());
    }
}
