//! A two-phase commit whose participants presume an abort.
//!
//! Host 1 asks two participants to prepare a transaction. It commits if both do, and repeats its decision until they
//! have it.
//!
//! * Bug: a prepared participant that hears nothing for 5 s aborts, to release its locks.
//! * Exposed by: a partition, a pause or a crash between the two phases.
//! * Fix: a prepared participant waits for the decision, however long that takes.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{
    exhibit::App,
    files,
    host::{Host, SECOND},
};

const COORDINATOR: u32 = 1;
const TIMEOUT: Duration = Duration::from_secs(5);

/// The state of a transaction. As a request, it asks a participant to enter that state.
#[derive(Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
struct Transaction {
    id: u64,
    phase: Phase,
}

#[derive(Clone, Copy, PartialEq, Default, Debug, Serialize, Deserialize)]
enum Phase {
    Prepared,
    Committed,
    #[default]
    Aborted,
}

/// The records with which the promise is checked.
#[derive(Default)]
struct Records {
    /// The first outcome that any host has stored for each transaction.
    outcomes: BTreeMap<u64, Phase>,
}

pub(crate) struct TwoPhase {
    is_fixed: bool,
}

impl App for TwoPhase {
    const NAME: &str = "two-phase";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "all hosts commit or all abort";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed }
    }

    async fn run(&self, host: &Host) {
        let last = files::load(&host.cx, "transaction").await;
        if host.number == COORDINATOR { self.coordinate(host, last).await } else { self.take_part(host, last).await }
    }
}

impl TwoPhase {
    async fn coordinate(&self, host: &Host, mut last: Transaction) {
        loop {
            for participant in &host.others {
                host.insist::<bool>(*participant, &last).await;
            }
            host.cx.sleep(SECOND).await;

            let id = last.id + 1;
            let votes: Vec<bool> = host.ask_all(&host.others, &Transaction { id, phase: Phase::Prepared }).await;
            let phase = if votes == [true, true] { Phase::Committed } else { Phase::Aborted };
            last = Transaction { id, phase };
            self.store(host, last).await;
            if last.phase == Phase::Committed {
                host.progress();
            }
        }
    }

    async fn take_part(&self, host: &Host, mut current: Transaction) {
        loop {
            let Ok((new, reply)) = host.cx.timeout(TIMEOUT, host.next_request::<Transaction>()).await else {
                if !self.is_fixed && current.phase == Phase::Prepared {
                    current.phase = Phase::Aborted;
                    self.store(host, current).await;
                }
                continue;
            };

            if new.id > current.id || new.id == current.id && current.phase == Phase::Prepared {
                current = new;
                self.store(host, current).await;
            }
            septa::sometimes!(current.phase == Phase::Prepared, "two-phase: a participant is prepared");
            reply.send(&(current == new));
        }
    }

    async fn store(&self, host: &Host, transaction: Transaction) {
        files::save(&host.cx, "transaction", &transaction).await;
        let Transaction { id, phase } = transaction;
        if phase == Phase::Prepared {
            return;
        }

        let first = host.cx.shared(|records: &mut Records| *records.outcomes.entry(id).or_insert(phase));
        if first != phase {
            host.blame(format!("transaction {id} is {phase:?} here, but not on another host"));
        }
    }
}
