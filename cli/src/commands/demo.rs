//! `septa demo`: two nodes in one process, over loopback TCP.

mod reconnect;

use std::{
    sync::atomic::AtomicU64,
    time::{Duration, Instant},
};

use septa_core::{Multiaddr, PeerId, ProtocolId, connection::codes};
use septa_driver::{
    Connection, Node,
    node::{Config, EventFilter, EventKind, IncomingStreams, PeerState},
};
use serde_json::{Value, json};

use super::ping::milliseconds;
use crate::{context::Context, echo, failure::Failure, output::untrusted, statistics::Spread};

const ECHO: ProtocolId = ProtocolId::from_static("/septa/demo/echo/1.0.0");
const BYTES: u64 = 64 << 20;
const STREAMS: u16 = 8;
const PINGS: usize = 5;

/// Runs the demonstration and prints each step.
pub(crate) async fn run(context: &Context, timeout: Duration) -> Result<(), Failure> {
    let config = Config { backoff: reconnect::BACKOFF, ..Config::default() };
    let alice = context.build_node(context.node(context.identity(None)?, None)?.config(config))?;
    let bob = context.build_node(context.node(context.identity(None)?, None)?)?;
    super::unless_stopped(super::within(timeout, show(context, &alice, &bob))).await
}

async fn show(context: &Context, alice: &Node, bob: &Node) -> Result<(), Failure> {
    let output = context.output;
    tokio::spawn(serve(bob.clone(), bob.accept(ECHO).map_err(|error| works_or(&error))?));
    let address = bob.bind(super::loopback()?).await.map_err(|error| works_or(&error))?;
    output.note(format_args!("Two nodes in this process, joined by loopback TCP:"));
    output.note(format_args!("  dialer    {}", alice.peer_id()));
    output.note(format_args!("  listener  {}", bob.peer_id()));
    output.note(format_args!("            {address}"));
    let mut result = talk(context, alice, bob.peer_id(), &address).await?;
    result["reconnect"] = reconnect::show(context, alice, bob.peer_id(), &address).await?;
    result["dialer"] = json!(alice.peer_id().to_string());
    result["listener"] = json!(bob.peer_id().to_string());
    result["address"] = json!(address.to_string());
    output.result("done: both ends have closed the connection", result);
    Ok(())
}

/// Echoes every stream.
async fn serve(node: Node, mut streams: IncomingStreams) {
    while let Some(inbound) = streams.next().await {
        tokio::spawn(echo::serve(node.clone(), inbound.stream));
    }
}

/// Shows what a connection can do, and closes it.
#[allow(clippy::disallowed_methods, reason = "the binary measures with the real clock")]
async fn talk(context: &Context, alice: &Node, bob: PeerId, address: &Multiaddr) -> Result<Value, Failure> {
    let output = context.output;
    let mut gone = alice.subscribe(EventFilter::new().peer(bob).kind(EventKind::State).state(PeerState::Disconnected));
    let start = Instant::now();
    let connection = alice.connect_to(address).await.map_err(|error| works_or(&error))?;
    let handshake = start.elapsed();
    output.note(format_args!("connected and encrypted (TCP, Noise, Yamux) in {:.2} ms", milliseconds(handshake)));

    let failed = |error: &dyn std::fmt::Display| Failure::new(error, "run it again; if it fails again, report it");
    let info = connection.identify().await.map_err(|error| failed(&error))?.info;
    let agent = info.agent_version.unwrap_or_default();
    output.note(format_args!(
        "the listener says it is {} and serves {} protocols",
        untrusted(&agent),
        info.protocols.len()
    ));

    let rtt = median_ping(&connection).await?;
    output.note(format_args!("ping: median round trip {:.3} ms of {PINGS}", milliseconds(rtt)));

    let report = echo::run(&connection, &ECHO, BYTES, STREAMS, context.seed(), &AtomicU64::new(0)).await?;
    let rate = report.megabytes_per_second();
    output.note(format_args!(
        "echo: {} MiB over {STREAMS} streams, every byte compared: {rate:.0} MB/s each way",
        BYTES >> 20
    ));
    connection.close(codes::connection::NO_ERROR);
    let reason = connection.closed().await;
    gone.next().await;
    output.note(format_args!("closed: {reason}"));
    Ok(json!({
        "ok": true,
        "handshake_ms": milliseconds(handshake),
        "agent": agent,
        "rtt_ms": milliseconds(rtt),
        "bytes": BYTES,
        "streams": STREAMS,
        "MBps": rate,
    }))
}

/// Creates the error for a step that can only fail because of the machine.
fn works_or(error: &dyn std::fmt::Display) -> Failure {
    Failure::new(error, "check that loopback TCP works here")
}

async fn median_ping(connection: &Connection) -> Result<Duration, Failure> {
    let mut times = Vec::new();
    for _ in 0..PINGS {
        let rtt = connection.ping().await.map_err(|error| {
            Failure::new(format_args!("ping failed: {error}"), "run it again; if it fails again, report it")
        })?;
        times.push(rtt);
    }
    Ok(Spread::of(&times).map_or(Duration::ZERO, |spread| spread.median))
}
