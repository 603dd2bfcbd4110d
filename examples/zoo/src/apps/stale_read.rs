//! A stale read from a replica that missed a write.
//!
//! Host 4 writes a growing number to three replicas. It waits for all of them, but a majority is enough if one does not
//! answer in time. Then it reads the number back.
//!
//! * Bug: a read asks one replica, which need not be among those that have the write.
//! * Exposed by: a replica that misses a write in a partition or a crash, and is back for the read.
//! * Fix: a read asks a majority too, and takes the newest value.

use serde::{Deserialize, Serialize};

use crate::{
    exhibit::App,
    files,
    host::{Host, SECOND},
};

const REPLICAS: [u32; 3] = [1, 2, 3];
const MAJORITY: usize = 2;

#[derive(Serialize, Deserialize)]
enum Request {
    Write(u64),
    Read,
}

pub(crate) struct StaleRead {
    is_fixed: bool,
}

impl App for StaleRead {
    const NAME: &str = "stale-read";
    const HOSTS: u32 = 4;
    const PROMISE: &str = "a read sees every completed write";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed }
    }

    async fn run(&self, host: &Host) {
        if REPLICAS.contains(&host.number) { replicate(host).await } else { self.use_replicas(host).await }
    }
}

impl StaleRead {
    async fn use_replicas(&self, host: &Host) {
        let mut completed: u64 = files::load(&host.cx, "completed").await;
        loop {
            host.cx.sleep(2 * SECOND).await;
            let acks: Vec<u64> = host.ask_all(&REPLICAS, &Request::Write(completed + 1)).await;
            if acks.len() >= MAJORITY {
                completed += 1;
                files::save(&host.cx, "completed", &completed).await;
            }

            // Reads are more common than writes.
            for _ in 0..3 {
                host.cx.sleep(SECOND / 2).await;
                match self.read(host).await {
                    Some(value) if value < completed => host.blame(format!("it wrote {completed} and read {value}")),
                    Some(_) => host.progress(),
                    None => {}
                }
            }
        }
    }

    async fn read(&self, host: &Host) -> Option<u64> {
        if self.is_fixed {
            let values: Vec<u64> = host.ask_all(&REPLICAS, &Request::Read).await;
            if values.len() >= MAJORITY { values.into_iter().max() } else { None }
        } else {
            let replica = REPLICAS[host.cx.random(0..3) as usize];
            host.ask(replica, &Request::Read).await
        }
    }
}

async fn replicate(host: &Host) {
    let mut value: u64 = files::load(&host.cx, "value").await;
    loop {
        let (request, reply) = host.next_request().await;
        if let Request::Write(new) = request
            && new > value
        {
            value = new;
            files::save(&host.cx, "value", &value).await;
        }
        reply.send(&value);
    }
}
