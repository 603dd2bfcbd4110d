//! `septa ping`.

use std::{cell::RefCell, time::Duration};

use futures_util::future::try_join;
use septa_core::connection::codes;
use septa_driver::{
    nat::Path,
    node::{Event, ReachError},
};
use serde_json::json;

use super::{Traffic, relays, remote::Remote};
use crate::{
    args::DialArgs,
    context::{Context, FALLBACK},
    failure::Failure,
    output::{Output, warn},
    statistics::Spread,
};

/// Sends `count` pings, `interval` apart, and prints each round-trip time and their statistics, even if the run ends
/// early.
pub(crate) async fn run(context: &Context, args: DialArgs, count: u64, interval: Duration) -> Result<(), Failure> {
    let times = RefCell::new(Vec::new());
    let pinging = async {
        if args.address.is_circuit() && args.address.peer_id().is_some() {
            return ping_relayed(context, &args, (count, interval), &times).await;
        }
        let mut remote = super::within(args.timeout(), super::connect(context, &args, Traffic::Probes)).await?;
        let pinged = ping(&mut remote, (count, interval), args.timeout(), context.output, &times).await;
        remote.connection.close(codes::connection::NO_ERROR);
        pinged
    };
    let outcome = super::unless_stopped(super::within(overall_timeout(&args), pinging)).await;
    summarise(&times.take(), outcome.is_ok(), context.output);
    outcome
}

/// Returns the time limit of the whole run. Many pings take long by themselves, so there is none by default.
fn overall_timeout(args: &DialArgs) -> Duration {
    args.timeout.unwrap_or(Duration::MAX)
}

/// Pings through a relay at once, and directly as soon as that is possible. Ends when the path is settled.
async fn ping_relayed(
    context: &Context,
    args: &DialArgs,
    pace: (u64, Duration),
    times: &RefCell<Vec<Duration>>,
) -> Result<(), Failure> {
    super::check_quic(context, args.keylog.as_deref(), [&args.address])?;
    let builder = context.node(context.identity(args.identity.as_deref())?, args.keylog.as_deref())?;
    let node = context.build_node(builder.transport_fallback(FALLBACK).dial_security(args.security.into()))?;
    let mut events = relays::path_events(&node);
    relays::punch_over_quic(&node, 0).await;
    let dialed =
        super::within(args.timeout(), async { node.dial_addr(&args.address).await.map_err(Failure::bug) }).await?;
    let Some(first) = dialed.reached.first().and_then(|peer| node.connection(peer)) else {
        let peer = args.address.peer_id().unwrap_or(node.peer_id());
        let error = ReachError::Failed { peer, attempts: dialed.failed.clone(), retry_in: None };
        return Err(super::dial_failure(&error, &dialed.failed, args));
    };
    let report = async {
        while let Some(event) = events.next().await {
            relays::describe(&event).into_iter().for_each(|(text, json)| context.output.print(text, json));
            if !matches!(event, Event::PathChanged { path: Path::Relayed(_), .. }) {
                break;
            }
        }
    };
    let report = async {
        tokio::select! {
            biased;
            () = report => Ok(()),
            _ = first.closed() => Ok(()),
        }
    };
    let mut remote = Remote { node: node.clone(), connection: first.clone() };
    try_join(report, ping(&mut remote, pace, args.timeout(), context.output, times)).await.map(drop)
}

async fn ping(
    remote: &mut Remote,
    (count, interval): (u64, Duration),
    timeout: Duration,
    output: Output,
    times: &RefCell<Vec<Duration>>,
) -> Result<(), Failure> {
    let peer = remote.connection.peer_id();
    for sequence in 1..=count {
        if sequence > 1 {
            tokio::time::sleep(interval).await;
        }
        let rtt = super::within(timeout, round_trip(remote, sequence)).await?;
        let (over, transport) = super::transport_of(&remote.connection);
        output.print(
            format_args!("{peer}: ping {sequence}: {:.3} ms ({over})", milliseconds(rtt)),
            json!({ "event": "ping", "peer": peer.to_string(), "seq": sequence, "rtt_ms": milliseconds(rtt), "transport": transport }),
        );
        times.borrow_mut().push(rtt);
    }
    Ok(())
}

/// Measures one round trip. A ping that is lost with its path is repeated on the next one.
async fn round_trip(remote: &mut Remote, sequence: u64) -> Result<Duration, Failure> {
    remote.follow();
    let mut outcome = remote.connection.ping().await;
    if let Err(error) = &outcome
        && remote.reconnect().await
    {
        warn(format_args!("ping {sequence} is repeated on a new connection: {error}"));
        outcome = remote.connection.ping().await;
    }

    let hint = "check that the peer is alive and serves ping";
    outcome.map_err(|error| super::hints::of_exchange(&format!("ping {sequence}"), &error, hint))
}

fn summarise(times: &[Duration], is_complete: bool, output: Output) {
    let Some(Spread { min, median, max }) = Spread::of(times) else { return };
    let [min, median, max] = [min, median, max].map(milliseconds);
    let mut result = json!({ "count": times.len(), "min_ms": min, "median_ms": median, "max_ms": max });
    // The failure is printed after this, on the last line.
    let (key, value) = if is_complete { ("ok", json!(true)) } else { ("event", json!("statistics")) };
    result[key] = value;
    output
        .result(format_args!("{} pings: min {min:.3} ms, median {median:.3} ms, max {max:.3} ms", times.len()), result);
}

pub(super) fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::args::{Cli, Command};

    #[test]
    fn only_an_explicit_timeout_limits_the_whole_run() {
        for (options, expected) in [(&[][..], Duration::MAX), (&["--timeout", "30"], Duration::from_secs(30))] {
            let words = [&["septa", "ping", "/ip4/127.0.0.1/tcp/0", "--count", "40"], options].concat();
            let Command::Ping { dial, .. } = Cli::parse_from(words).command else { panic!("not a ping") };
            assert_eq!(overall_timeout(&dial), expected);
        }
    }
}
