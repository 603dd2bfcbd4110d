//! A lock without a fencing token.
//!
//! Two workers take a lock on host 1, read the next invoice number from host 2, prepare the invoice, and write the
//! number back. The lock expires after 3 s, so that a worker that crashes does not block the other.
//!
//! * Bug: the store accepts a write from a worker whose lock has expired.
//! * Exposed by: a pause or a partition that holds up a worker between its read and its write.
//! * Fix: each lock has a higher token, and the store refuses a token below the highest that it has seen.

use std::{collections::BTreeSet, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{
    exhibit::App,
    files,
    host::{Host, SECOND},
};

const LOCKS: u32 = 1;
const STORE: u32 = 2;
const EXPIRY: Duration = Duration::from_secs(3);

#[derive(Serialize, Deserialize)]
enum Lock {
    Acquire,
    Release { token: u64 },
}

/// Reads the number, and replaces it if there is a new one.
#[derive(Serialize, Deserialize)]
struct Access {
    token: u64,
    new: Option<u64>,
}

/// The records with which the promise is checked.
#[derive(Default)]
struct Records {
    /// The numbers of all invoices.
    issued: BTreeSet<u64>,
}

pub(crate) struct Fencing {
    is_fixed: bool,
}

impl App for Fencing {
    const NAME: &str = "fencing";
    const HOSTS: u32 = 4;
    const PROMISE: &str = "no invoice number is issued twice";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed }
    }

    async fn run(&self, host: &Host) {
        match host.number {
            LOCKS => grant(host).await,
            STORE => self.store(host).await,
            _ => loop {
                host.cx.sleep(SECOND / 2).await;
                if let Some(token) = host.ask(LOCKS, &Lock::Acquire).await {
                    self.issue(host, token).await;
                    host.ask::<()>(LOCKS, &Lock::Release { token }).await;
                }
            },
        }
    }
}

impl Fencing {
    async fn store(&self, host: &Host) {
        let (mut number, mut highest): (u64, u64) = files::load(&host.cx, "number").await;
        loop {
            let (Access { token, new }, reply) = host.next_request().await;
            if self.is_fixed && token < highest {
                continue;
            }

            number = new.unwrap_or(number);
            highest = token;
            files::save(&host.cx, "number", &(number, highest)).await;
            reply.send(&number);
        }
    }

    async fn issue(&self, host: &Host, token: u64) -> Option<()> {
        let last: u64 = host.ask(STORE, &Access { token, new: None }).await?;
        septa::sometimes!(true, "fencing: a worker has read the number");
        host.cx.sleep(SECOND).await;
        let number = host.ask(STORE, &Access { token, new: Some(last + 1) }).await?;

        let is_new = host.cx.shared(|records: &mut Records| records.issued.insert(number));
        if !is_new {
            host.blame(format!("invoice {number} exists already"));
        }
        host.progress();
        Some(())
    }
}

async fn grant(host: &Host) {
    let mut current: u64 = files::load(&host.cx, "token").await;
    // A lock from before a crash may still be held.
    let mut free_at = host.after(EXPIRY);
    loop {
        match host.next_request().await {
            (Lock::Acquire, reply) if host.cx.now() >= free_at => {
                current += 1;
                files::save(&host.cx, "token", &current).await;
                free_at = host.after(EXPIRY);
                reply.send(&current);
            }
            (Lock::Release { token }, reply) if token == current => {
                free_at = host.cx.now();
                reply.send(&());
            }
            _ => {}
        }
    }
}
