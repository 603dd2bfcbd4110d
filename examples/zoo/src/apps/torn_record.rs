//! A torn log record without a checksum.
//!
//! Two clients send payments to host 1, which appends each to a log and syncs it. After a restart, it replays the log.
//!
//! * Bug: the replay trusts every line that it can parse. The first digits of an amount are an amount, too.
//! * Exposed by: a crash between an append and the end of its sync, or a disk that fills up during an append.
//! * Fix: each record ends with a checksum, and the replay skips a record that does not match it.

use std::{collections::BTreeSet, io};

use crate::{
    exhibit::App,
    files,
    host::{Host, SECOND},
};

const SERVER: u32 = 1;
const LOG: &str = "payments";

/// The records with which the promise is checked.
#[derive(Default)]
struct Records {
    /// The amounts that clients have sent.
    sent: BTreeSet<u64>,
}

pub(crate) struct TornRecord {
    is_fixed: bool,
}

impl App for TornRecord {
    const NAME: &str = "torn-record";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "only real payments are replayed";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed }
    }

    async fn run(&self, host: &Host) {
        if host.number == SERVER { self.serve(host).await } else { self.pay(host).await }
    }
}

impl TornRecord {
    async fn serve(&self, host: &Host) {
        let log = files::read(&host.cx, LOG).await.unwrap_or_default();
        for amount in log.lines().filter_map(|line| self.parse(line)) {
            if !host.cx.shared(|records: &mut Records| records.sent.contains(&amount)) {
                host.blame(format!("no client has paid {amount}"));
            }
        }

        loop {
            let (amount, reply) = host.next_request().await;
            if self.append(host, amount).await.is_ok() {
                reply.send(&());
            }
        }
    }

    async fn append(&self, host: &Host, amount: u64) -> io::Result<()> {
        let record = if self.is_fixed { format!("{amount} {}", checksum(amount)) } else { amount.to_string() };
        // The line break comes first, so that a failed append cannot spoil the next record.
        host.cx.disk().append(LOG, format!("\n{record}")).await?;
        septa::sometimes!(true, "torn-record: a record is not yet synced");
        host.cx.disk().sync(LOG).await?;
        host.cx.disk().sync(".").await
    }

    fn parse(&self, line: &str) -> Option<u64> {
        let (amount, sum) = line.split_once(' ').unwrap_or((line, ""));
        let amount = amount.parse().ok()?;
        if self.is_fixed && sum != checksum(amount) { None } else { Some(amount) }
    }

    async fn pay(&self, host: &Host) {
        loop {
            host.cx.sleep(2 * SECOND).await;
            let amount = host.cx.random(0..1_000_000);
            host.cx.shared(|records: &mut Records| records.sent.insert(amount));
            if host.ask::<()>(SERVER, &amount).await.is_some() {
                host.progress();
            }
        }
    }
}

/// A multiplicative hash. A real log would use CRC-32C.
fn checksum(amount: u64) -> String {
    format!("{:08x}", (!amount).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32)
}
