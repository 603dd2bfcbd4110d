//! An acknowledgement before the sync.
//!
//! Two clients place orders, which host 1 appends to a log. A second later, each looks its order up.
//!
//! * Bug: the server acknowledges an order once it is written, and syncs the log afterwards.
//! * Exposed by: a crash before the sync has finished. A slow disk makes that likelier.
//! * Fix: sync first.

use std::io;

use serde::{Deserialize, Serialize};

use crate::{
    exhibit::App,
    files,
    host::{Host, Reply, SECOND},
};

const SERVER: u32 = 1;
const LOG: &str = "orders";

#[derive(Serialize, Deserialize)]
enum Request {
    Place(String),
    Find(String),
}

pub(crate) struct EarlyAck {
    is_fixed: bool,
}

impl App for EarlyAck {
    const NAME: &str = "early-ack";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "an acknowledged order is kept";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed }
    }

    async fn run(&self, host: &Host) {
        if host.number == SERVER { self.serve(host).await } else { order(host).await }
    }
}

impl EarlyAck {
    async fn serve(&self, host: &Host) {
        loop {
            match host.next_request().await {
                (Request::Place(order), reply) => {
                    // An error drops the reply, and the client tries again.
                    let _ = self.place(host, &order, reply).await;
                }
                (Request::Find(order), reply) => {
                    let log = files::read(&host.cx, LOG).await.unwrap_or_default();
                    reply.send(&log.contains(&order));
                }
            }
        }
    }

    async fn place(&self, host: &Host, order: &str, reply: Reply) -> io::Result<()> {
        host.cx.disk().append(LOG, format!("{order}\n")).await?;
        if self.is_fixed {
            sync(host).await?;
            reply.send(&());
        } else {
            reply.send(&());
            sync(host).await?;
        }
        Ok(())
    }
}

/// Syncs the folder too, because the log may be new.
async fn sync(host: &Host) -> io::Result<()> {
    host.cx.disk().sync(LOG).await?;
    host.cx.disk().sync(".").await
}

async fn order(host: &Host) {
    loop {
        let order = format!("order {:016x}", host.cx.random(0..u64::MAX));
        host.insist::<()>(SERVER, &Request::Place(order.clone())).await;
        host.cx.sleep(SECOND).await;

        let is_found: bool = host.insist(SERVER, &Request::Find(order.clone())).await;
        if !is_found {
            host.blame(format!("{order} is gone"));
        }
        host.progress();
    }
}
