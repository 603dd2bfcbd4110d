//! A timeout by the wall clock.
//!
//! Two sensors each take a reading every half second. They send a batch to host 1 when its first reading is 2 s old.
//!
//! * Bug: the age of a batch is measured by the time of day.
//! * Exposed by: a clock that is set back. The batch then waits until the clock has caught up.
//! * Fix: measure durations by the monotonic clock.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use septa_core::Instant;

use crate::{
    exhibit::App,
    host::{Host, SECOND},
};

const COLLECTOR: u32 = 1;
const LINGER: Duration = Duration::from_secs(2);

pub(crate) struct WallClock {
    is_fixed: bool,
    /// The number of readings that each sensor has not delivered.
    waiting: Mutex<BTreeMap<u32, usize>>,
}

impl App for WallClock {
    const NAME: &str = "wall-clock";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "every batch is sent";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed, waiting: Mutex::default() }
    }

    async fn run(&self, host: &Host) {
        if host.number == COLLECTOR { collect(host).await } else { self.measure(host).await }
    }

    fn settled(&self) -> Result<(), String> {
        match self.waiting.lock().unwrap().iter().find(|(_, readings)| **readings > 0) {
            Some((host, readings)) => Err(format!("host {host} holds {readings} readings")),
            None => Ok(()),
        }
    }
}

impl WallClock {
    async fn measure(&self, host: &Host) {
        let (mut batch, mut deadline) = (Vec::new(), Duration::ZERO);
        loop {
            if host.has_users() {
                if batch.is_empty() {
                    deadline = self.clock(host) + LINGER;
                }
                batch.push(host.random(100));
            }
            if !batch.is_empty() && self.clock(host) >= deadline {
                let () = host.insist(COLLECTOR, &batch).await;
                batch.clear();
            }
            self.waiting.lock().unwrap().insert(host.number, batch.len());
            host.progress();
            host.sleep(SECOND / 2).await;
        }
    }

    fn clock(&self, host: &Host) -> Duration {
        if self.is_fixed {
            host.runtime.now().saturating_duration_since(Instant::EPOCH)
        } else {
            host.runtime.unix_time()
        }
    }
}

async fn collect(host: &Host) {
    loop {
        let (_readings, reply) = host.next_request::<Vec<u64>>().await;
        reply.send(&());
    }
}
