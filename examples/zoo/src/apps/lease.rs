//! A lease that trusts clocks.
//!
//! Host 1 leases a printer to one of two workers, until a time of day 5 s ahead. The worker stops a second early, to
//! allow for clocks that differ, and then returns the lease.
//!
//! * Bug: the server takes back a lease that has expired by its own clock.
//! * Exposed by: a clock that drifts or jumps, so that the worker is still printing.
//! * Fix: the server waits until the lease is returned. To go on without the worker, it needs a fencing token.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{
    exhibit::App,
    files,
    host::{Host, SECOND},
};

const SERVER: u32 = 1;
const TERM: Duration = Duration::from_secs(5);
const MARGIN: Duration = SECOND;

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Grant {
    number: u64,
    holder: Option<u32>,
    /// The time since 1970.
    expires: Duration,
}

#[derive(Serialize, Deserialize)]
struct Acquire {
    worker: u32,
    /// The number of the last grant that the worker has finished with.
    returned: u64,
}

/// The records with which the promise is checked.
#[derive(Default)]
struct Records {
    /// The newest grant under which a worker has printed.
    newest: u64,
}

pub(crate) struct Lease {
    is_fixed: bool,
}

impl App for Lease {
    const NAME: &str = "lease";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "one worker prints at a time";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed }
    }

    async fn run(&self, host: &Host) {
        if host.number == SERVER { self.serve(host).await } else { self.work(host).await }
    }
}

impl Lease {
    async fn serve(&self, host: &Host) {
        let mut grant: Grant = files::load(&host.cx, "grant").await;
        loop {
            let (Acquire { worker, returned }, reply) = host.next_request().await;
            let now = host.cx.unix_time();
            let has_expired = !self.is_fixed && now > grant.expires;
            if grant.holder.is_none() || has_expired {
                grant = Grant { number: grant.number + 1, holder: Some(worker), expires: now + TERM };
                files::save(&host.cx, "grant", &grant).await;
            } else if returned == grant.number {
                grant.holder = None;
                files::save(&host.cx, "grant", &grant).await;
                host.progress();
            }
            reply.send(&grant);
        }
    }

    async fn work(&self, host: &Host) {
        let mut returned = files::load(&host.cx, "returned").await;
        loop {
            let grant: Grant = host.insist(SERVER, &Acquire { worker: host.number, returned }).await;
            if grant.holder != Some(host.number) {
                host.cx.sleep(SECOND).await;
                continue;
            }

            // A job has eight pages.
            for _ in 0..8 {
                if host.cx.unix_time() + MARGIN > grant.expires {
                    break;
                }
                let newest = host.cx.shared(|records: &mut Records| {
                    records.newest = records.newest.max(grant.number);
                    records.newest
                });
                if newest > grant.number {
                    host.blame(format!("it prints under grant {}, after grant {newest} was used", grant.number));
                }
                host.cx.sleep(SECOND / 2).await;
            }

            returned = grant.number;
            files::save(&host.cx, "returned", &returned).await;
        }
    }
}
