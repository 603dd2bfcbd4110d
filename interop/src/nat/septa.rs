//! The settings and commands of a Septa node with relays and hole punching.

use std::{collections::BTreeSet, time::Duration};

use septa_core::{Multiaddr, PeerId};
use septa_driver::{
    Node, NodeBuilder,
    channel::Received,
    nat::{Path, Reachability, RelayConfig},
    node::{Event, EventFilter, EventKind, ReachError},
};
use tokio::time::{interval, timeout};

use super::Options;
use crate::commands::{Failure, unknown};

/// How long a receiver waits for a further message. Only a run that has lost one waits that long.
const SILENCE: Duration = Duration::from_secs(10);

/// Applies the options.
///
/// # Errors
/// An address is malformed.
pub fn configure(builder: NodeBuilder, options: &Options) -> Result<NodeBuilder, Failure> {
    if options.is_relay {
        let unlimited = RelayConfig { circuit_duration: None, circuit_bytes: None, ..RelayConfig::default() };
        return Ok(builder.serve_relay(if options.is_unlimited { unlimited } else { RelayConfig::default() }));
    }
    let relays: Vec<Multiaddr> = options.relays.iter().map(|relay| relay.parse()).collect::<Result<_, _>>()?;
    let builder = if relays.is_empty() { builder } else { builder.relays(relays) };
    Ok(if options.punches { builder } else { builder.hole_punching(false).allow_limited_relays(true) })
}

/// Executes a command.
///
/// # Errors
/// It is unknown, or has failed.
pub async fn command(node: &Node, words: &[&str]) -> Result<String, Failure> {
    Ok(match *words {
        ["reserved"] => node.relay_addrs().await?.iter().map(|addr| format!("{addr} ")).collect(),
        ["path", peer] => node.connection(&peer.parse()?).map_or("none".into(), |known| known.path().to_string()),
        ["settle", addr] => settle(node, &addr.parse()?).await?.to_owned(),
        ["reachability"] => match node.reachability().await {
            Reachability::Public { addrs, reason } => format!("public {reason:?} {}", addrs[0]),
            Reachability::BehindNat { reason, .. } => format!("behind-nat {reason:?}"),
            Reachability::Unknown => "unknown".to_owned(),
        },
        ["send", addr, count] => send(node, &addr.parse()?, count.parse()?).await?,
        ["receive", count] => receive(node, count.parse()?).await?,
        _ => return Err(unknown(words)),
    })
}

/// Connects through a relay, and waits until hole punching has ended.
async fn settle(node: &Node, addr: &Multiaddr) -> Result<&'static str, Failure> {
    let mut events = node.subscribe(EventFilter::new().kind(EventKind::PathChanged).kind(EventKind::StaysRelayed));
    match node.connect_to(addr).await {
        Err(ReachError::OnlyLimitedRelay { .. }) => return Ok("only-limited-relay"),
        outcome => outcome?,
    };
    loop {
        match events.next().await.ok_or("the node has shut down")? {
            Event::PathChanged { path: Path::Direct, .. } => return Ok("direct"),
            Event::StaysRelayed { .. } => return Ok("relayed"),
            _ => {}
        }
    }
}

/// Sends a numbered message each millisecond. Returns how many were reported lost.
async fn send(node: &Node, addr: &Multiaddr, count: u32) -> Result<String, Failure> {
    let (channel, peer): (_, PeerId) = (node.channel("numbers")?, node.connect_to(addr).await?.peer_id());
    let (mut ticks, mut lost) = (interval(Duration::from_millis(1)), 0);
    for number in 0..count {
        ticks.tick().await;
        channel.send(peer, &number.to_be_bytes()[..]).await?;
    }
    // The receiver answers when it has all messages, or has waited in vain.
    while let Some(Received::Lost { .. }) = channel.recv().await {
        lost += 1;
    }
    Ok(lost.to_string())
}

/// Returns the numbers of messages, of different ones, and of connections on which they came.
async fn receive(node: &Node, count: usize) -> Result<String, Failure> {
    let channel = node.channel("numbers")?;
    let (mut total, mut numbers, mut epochs, mut sender) = (0, BTreeSet::new(), BTreeSet::new(), None);
    while numbers.len() < count
        && let Ok(Some(Received::Message { peer, epoch, body })) = timeout(SILENCE, channel.recv()).await
    {
        (total, sender) = (total + 1, Some(peer));
        numbers.insert(body);
        epochs.insert(epoch);
    }
    channel.send(sender.ok_or("no message has arrived")?, &b"done"[..]).await?;
    // Closing the channel would drop the answer.
    tokio::spawn(async move { while channel.recv().await.is_some() {} });
    Ok(format!("{total} {} {}", numbers.len(), epochs.len()))
}
