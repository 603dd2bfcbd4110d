//! A register without a tie-break.
//!
//! Three replicas hold one value. Each writes it every few seconds, with the millisecond of its wall clock, and then
//! exchanges values with the others. The later write wins.
//!
//! * Bug: of two values from the same millisecond, each replica keeps the one that it saw first.
//! * Exposed by: two writes at the same moment, which almost never happens by chance.
//! * Fix: the greater value wins a tie.

use std::{sync::Mutex, time::Duration};

use futures_util::future::join;
use serde::{Deserialize, Serialize};

use crate::{exhibit::App, host::Host};

#[derive(Clone, Copy, PartialEq, Default, Debug, Serialize, Deserialize)]
struct Entry {
    millisecond: u128,
    value: u64,
}

pub(crate) struct Register {
    is_fixed: bool,
    entry: Mutex<Entry>,
}

impl App for Register {
    const NAME: &str = "register";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "replicas agree after an exchange";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed, entry: Mutex::default() }
    }

    async fn run(&self, host: &Host) {
        join(self.write(host), self.serve(host)).await;
    }
}

impl Register {
    async fn write(&self, host: &Host) {
        loop {
            host.cx.sleep(Duration::from_millis(host.cx.random(1_000..10_000))).await;
            let millisecond = host.cx.unix_time().as_millis();
            let sent = self.merge(Entry { millisecond, value: host.cx.random(0..1000) });

            for theirs in host.ask_all::<Entry>(&host.others, &sent).await {
                let ours = self.merge(theirs);
                // A replica that has kept the value that it sent must have convinced the other one.
                if ours == sent && theirs != sent {
                    host.blame(format!("one keeps {ours:?}, and the other {theirs:?}"));
                }
                host.progress();
            }
        }
    }

    async fn serve(&self, host: &Host) {
        loop {
            let (theirs, reply) = host.next_request().await;
            reply.send(&self.merge(theirs));
        }
    }

    /// Returns the entry that wins.
    fn merge(&self, new: Entry) -> Entry {
        let mut entry = self.entry.lock().expect("no task has panicked");
        let wins_tie = self.is_fixed && new.value > entry.value;
        if new.millisecond > entry.millisecond || new.millisecond == entry.millisecond && wins_tie {
            *entry = new;
        }
        *entry
    }
}
