//! Shows the reports of a node, for `septa inspect`.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use indicatif::DecimalBytes;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::{
    console::WhenFull,
    escape,
    failure::Failure,
    output::Output,
    settings::advice,
    table::{self, cell, items},
};

/// Maximum number of rows of a table. Keeps the problems on the screen of a node with many peers.
const MAX_ROWS: usize = 20;

/// The counters of a peer, with the fields for their rates.
const RATES: [(&str, &str); 2] = [("bytes_received", "received_per_second"), ("bytes_sent", "sent_per_second")];

pub(super) struct Screen {
    pub(super) output: Output,
    pub(super) watch: bool,
    pub(super) interval: Duration,
}

impl Screen {
    /// Prints each report after the first, with the rates since the one before.
    pub(super) async fn show(self, read: impl AsyncFn() -> Result<Value, Failure>) -> Result<(), Failure> {
        let (mut before, mut then) = (read().await?, Instant::now());
        loop {
            sleep(self.interval).await;
            let (mut report, now) = (read().await?, Instant::now());
            add_rates(&mut report, &before, now - then);
            if self.watch && self.output.is_for_people() {
                self.output.console().print_raw("\x1b[H\x1b[2J".to_owned(), WhenFull::Wait);
            }
            self.output.result(text(&report) + if self.watch { "\n" } else { "" }, report.clone());
            if !self.watch {
                return Ok(());
            }
            (before, then) = (report, now);
        }
    }
}

fn add_rates(report: &mut Value, before: &Value, elapsed: Duration) {
    let earlier = items(&before["peers"]).chain(items(&before["left"]));
    let earlier = BTreeMap::from_iter(earlier.map(|peer| (cell(&peer["peer"]), peer)));
    for peer in report["peers"].as_array_mut().into_iter().flatten().filter(|peer| peer.is_object()) {
        for (counter, rate) in RATES {
            let old = earlier.get(&cell(&peer["peer"])).map_or(0, |old| number(&old[counter]));
            peer[rate] = ((number(&peer[counter]).saturating_sub(old) as f64 / elapsed.as_secs_f64()) as u64).into();
        }
    }
}

fn text(report: &Value) -> String {
    let verdict = if report["healthy"] == true { "healthy" } else { "not healthy" };
    let (peer, lag) = (escape::line(&cell(&report["peer"])), milliseconds(&report["event_loop_lag_ms"]));
    let connected = items(&report["peers"]).filter(|peer| peer["path"].is_string()).count();
    let traffic = |it: &Value| number(&it["bytes_received"]).saturating_add(number(&it["bytes_sent"]));
    let peer_row = |it: &Value| {
        let path = cell(if it["path"].is_null() { &it["state"] } else { &it["path"] });
        let [received, sent] = RATES.map(|(_, rate)| bytes(&it[rate]) + "/s");
        let [peer, streams, score, address] = ["peer", "streams", "score", "address"].map(|name| cell(&it[name]));
        [peer, path, milliseconds(&it["rtt_ms"]), received, sent, streams, score, address, messages(it)]
    };
    let with_bytes = |it: &Value, names: [&str; 3]| {
        let [name, first, second] = names.map(|name| cell(&it[name]));
        [name, first, second, bytes(&it["bytes_received"]), bytes(&it["bytes_sent"])]
    };
    let sections = [
        Some(format!("{peer}: {verdict}; connected peers: {connected}; event loop lag: {lag}")),
        section(&report["problems"], ["PROBLEM"], |_| (), |it| [advice(cell(it))]),
        section(
            &report["limits"],
            ["LIMIT", "USED", "MAX"],
            |_| (),
            |it| ["limit", "used", "max"].map(|name| cell(&it[name])),
        ),
        section(
            &report["peers"],
            ["PEER", "PATH", "RTT", "IN", "OUT", "STREAMS", "SCORE", "ADDRESS", "MESSAGES IN/OUT"],
            |it| (number(&it["score"]), RATES.iter().map(|(_, rate)| number(&it[rate])).max(), traffic(it)),
            peer_row,
        ),
        section(&report["protocols"], ["PROTOCOL", "OPEN", "STREAMS", "IN", "OUT"], traffic, |it| {
            with_bytes(it, ["protocol", "open", "streams"])
        }),
        section(
            &report["queues"],
            ["QUEUE", "NAME", "DIRECTION", "LENGTH", "BYTES"],
            |it| number(&it["length"]),
            |it| {
                [cell(&it["kind"]), cell(&it["name"]), cell(&it["direction"]), cell(&it["length"]), bytes(&it["bytes"])]
            },
        ),
        section(
            &report["bans"],
            ["BANNED", "REASON", "ENDS IN", "CAUSE"],
            |_| (),
            |it| {
                [
                    cell(&it["subject"]),
                    cell(&it["reason"]),
                    it["seconds_left"].as_u64().map_or("never".to_owned(), time),
                    cell(&it["cause"]),
                ]
            },
        ),
        section(
            &report["closed"],
            ["CONNECTIONS CLOSED", "IN HANDSHAKE", "AFTER OPENING"],
            |it| number(&it["handshake"]).saturating_add(number(&it["open"])),
            |it| ["reason", "handshake", "open"].map(|name| cell(&it[name])),
        ),
        section(
            &report["left"],
            ["PEER THAT LEFT", "CONNECTIONS", "SCORE", "IN", "OUT", "MESSAGES IN/OUT"],
            |it| (number(&it["score"]), traffic(it)),
            |it| {
                let [peer, connections, score, received, sent] = with_bytes(it, ["peer", "connections", "score"]);
                [peer, connections, score, received, sent, messages(it)]
            },
        ),
    ];
    Vec::from_iter(sections.into_iter().flatten()).join("\n\n")
}

/// Returns a table of the items with the highest `weight`. `None` for an empty list.
fn section<const N: usize, W: Ord>(
    list: &Value,
    header: [&str; N],
    weight: impl Fn(&Value) -> W,
    row: impl Fn(&Value) -> [String; N],
) -> Option<String> {
    let mut list = Vec::from_iter(items(list));
    list.sort_by_key(|item| Reverse(weight(item)));
    let rest = match list.len().saturating_sub(MAX_ROWS) {
        0 => String::new(),
        more => format!("\nand {more} more, which --json lists"),
    };
    (!list.is_empty()).then(|| table::format(header, list.into_iter().take(MAX_ROWS).map(row)) + &rest)
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or(0)
}

fn bytes(value: &Value) -> String {
    value.as_u64().map(|bytes| DecimalBytes(bytes).to_string()).unwrap_or_default()
}

fn messages(peer: &Value) -> String {
    format!("{}/{}", number(&peer["messages_received"]), number(&peer["messages_sent"]))
}

fn milliseconds(value: &Value) -> String {
    value.as_f64().map(|time| format!("{time:.1} ms")).unwrap_or_default()
}

/// Writes a time as `--for` takes it, such as `1h30m`.
pub(super) fn time(seconds: u64) -> String {
    let parts = [(seconds / 86_400, 'd'), (seconds / 3600 % 24, 'h'), (seconds / 60 % 60, 'm'), (seconds % 60, 's')];
    let shown = parts.iter().filter(|(count, unit)| *count > 0 || (seconds == 0 && *unit == 's'));
    shown.map(|(count, unit)| format!("{count}{unit}")).collect()
}
