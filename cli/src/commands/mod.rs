//! One module for each command, and the code that dialing commands share.

mod backup;
pub(crate) mod chat;
pub(crate) mod completions;
pub(crate) mod control;
pub(crate) mod demo;
pub(crate) mod dht;
mod dht_values;
pub(crate) mod echo;
mod hints;
pub(crate) mod id;
pub(crate) mod identify;
mod inspect;
mod invitation;
mod kept_peers;
pub(crate) mod key;
pub(crate) mod listen;
mod loopback;
mod monitors;
pub(crate) mod node;
pub(crate) mod packages;
pub(crate) mod perf;
pub(crate) mod ping;
pub(crate) mod relay;
mod relays;
mod remote;
pub(crate) mod sim;
mod source_path;
pub(crate) mod transfer;

use std::{future::Future, path::Path, time::Duration};

use septa_core::{
    Multiaddr, PeerId,
    connection::{CloseReason, ProtocolError, codes},
    multiaddr::Transport,
    node::{DialFailure, FailedAttempt},
    noise, tls,
};
use septa_driver::{
    Connection, Node,
    node::{Event, EventFilter, EventKind, ReachError, ShutDown},
};

use self::remote::Remote;
use crate::{
    args::{
        DialArgs,
        address::{self, is_dialable},
    },
    context::{Context, FALLBACK},
    failure::Failure,
    shell, signals,
};

/// The warning for a value from a pipe whose writer has probably failed.
const EMPTY_INPUT: &str = "standard input is empty, so the value is empty too";

/// The traffic that a command needs its connection to carry.
#[derive(Clone, Copy, PartialEq)]
enum Traffic {
    /// Ping and identify, which even a limited relay carries.
    Probes,
    Data,
}

/// Connects as the arguments say and runs `work` on the connection. The timeout covers both.
async fn dial<T>(
    context: &Context,
    args: &DialArgs,
    traffic: Traffic,
    work: impl AsyncFnOnce(Connection) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let connect_and_work = async {
        let mut remote = connect(context, args, traffic).await?;
        let mut outcome = work(remote.connection.clone()).await;
        // A figure that spans two paths would describe neither, so the work is not continued.
        if outcome.is_err() && remote.has_lost_path() && remote.follow() {
            let hint = "the peer is running, and another path reaches it; run the command again";
            outcome = outcome.map_err(|failure| failure.with_hint(hint));
        }
        remote.connection.close(codes::connection::NO_ERROR);
        outcome
    };
    unless_stopped(within(args.timeout(), connect_and_work)).await
}

/// Runs `work` until the program is asked to end.
async fn unless_stopped<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    tokio::select! {
        biased;
        by = signals::stop_requested() => Err(Failure::stopped(by)),
        outcome = work => outcome,
    }
}

async fn within<T>(timeout: Duration, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    tokio::time::timeout(timeout, work).await.unwrap_or_else(|_| {
        Err(Failure::new(format_args!("not done within {} s", timeout.as_secs_f64()), "pass a longer --timeout")
            .with_code(("timed_out", true)))
    })
}

/// Connects as the arguments say. The connection is closed when the `Context` ends.
async fn connect(context: &Context, args: &DialArgs, traffic: Traffic) -> Result<Remote, Failure> {
    let address = &args.address;
    let names_peer = address.peer_id().is_some();
    if !names_peer && (!args.any_peer || address.is_circuit()) {
        let hint = if address.is_circuit() {
            address::how_to_name(address)
        } else {
            format!("append /p2p/PEER_ID, or accept any peer: {}", shell::rerun(&[], "--any-peer"))
        };
        return Err(Failure::usage(format_args!("{address} has no peer ID")).with_hint(hint));
    }
    let (identity, keylog) = (context.identity(args.identity.as_deref())?, args.keylog.as_deref());
    if !is_dialable(address) {
        let error = ReachError::Unsupported { addr: address.clone() };
        let hint = address::for_quic(address).unwrap_or(hints::OTHERWISE.into());
        return Err(Failure::new(&error, hint).with_code(error.classify()));
    }
    check_quic(context, keylog, [address])?;

    let builder = context.node(identity, keylog)?.dial_security(args.security.into());
    if !names_peer {
        let node = context.build_node(builder)?;
        let connection = connect_to_any_peer(&node, args).await?;
        return Ok(Remote { node, connection });
    }

    let node = context.build_node(builder.transport_fallback(FALLBACK))?;
    if address.is_circuit() {
        relays::punch_over_quic(&node, 0).await;
    }
    let outcome = node.connect_to(address).await.or_else(|error| match &error {
        ReachError::OnlyLimitedRelay { peer, .. } if traffic == Traffic::Probes => node.connection(peer).ok_or(error),
        _ => Err(error),
    });
    let connection = outcome.map_err(|error| reach_failure(&node, &error, args))?;
    Ok(Remote { node, connection })
}

/// Connects to the first peer that answers at an address without a peer ID.
async fn connect_to_any_peer(node: &Node, args: &DialArgs) -> Result<Connection, Failure> {
    let mut closed = node.subscribe(EventFilter::new().kind(EventKind::Closed));
    let mut opened = node.subscribe(EventFilter::new().kind(EventKind::Opened));
    // The dial tries every IP of a name, and a silent IP must not delay the command.
    let peer = tokio::select! {
        biased;
        Some(Event::Opened { peer, .. }) = opened.next() => peer,
        dialed = node.dial_addr(&args.address) => {
            let dialed = dialed.map_err(Failure::bug)?;
            *dialed.reached.first().ok_or_else(|| address_failure(&dialed.failed, args))?
        }
    };
    if let Some(connection) = node.connection(&peer) {
        return Ok(connection);
    }

    // A dialer can consider itself connected before it learns that the peer has refused it.
    while let Some(event) = closed.next().await {
        if let Event::Closed { was_open: true, reason, .. } = event {
            return Err(reach_failure(node, &ReachError::Lost { peer, reason: Box::new(reason) }, args));
        }
    }
    Err(Failure::bug(ShutDown))
}

fn address_failure(attempts: &[FailedAttempt], args: &DialArgs) -> Failure {
    let causes: Vec<String> = attempts.iter().map(|attempt| format!("{}: {}", attempt.addr, attempt.why)).collect();
    let code = attempts.first().map_or(("no_address", false), |attempt| attempt.why.classify());
    Failure::new(format_args!("cannot connect to {}", causes.join("; ")), hints::of_attempts(attempts, args))
        .with_code(code)
}

fn reach_failure(node: &Node, error: &ReachError, args: &DialArgs) -> Failure {
    let failure = match error {
        ReachError::Failed { attempts, .. } => dial_failure(error, attempts, args),
        ReachError::OnlyLimitedRelay { peer, .. } => relays::limited(node, *peer),
        ReachError::Lost { reason, .. } => Failure::new(error, hints::of_close(reason, args)),
        // A refusal can end the connection before this task has seen it.
        ReachError::Ended { .. } => Failure::new(error, "try again, or check its bans and limits"),
        _ => Failure::new(error, hints::OTHERWISE),
    };
    failure.with_code(error.classify())
}

/// Refuses an address of QUIC together with `--swarm-key` or `--keylog`, which turn that off.
fn check_quic<'a>(
    context: &Context,
    keylog: Option<&Path>,
    addresses: impl IntoIterator<Item = &'a Multiaddr>,
) -> Result<(), Failure> {
    let has_quic = addresses.into_iter().any(|address| address.transport() == Some(Transport::Quic));
    if has_quic && context.swarm_key().is_some() {
        return Err(Failure::usage("--swarm-key cannot protect QUIC").with_hint("use addresses of TCP"));
    }
    if has_quic && keylog.is_some() {
        return Err(Failure::usage("--keylog cannot log the keys of QUIC").with_hint("use addresses of TCP"));
    }
    Ok(())
}

fn dial_failure(error: &ReachError, attempts: &[FailedAttempt], args: &DialArgs) -> Failure {
    let wrong_peer = attempts.iter().find_map(|attempt| wrong_peer_failure(attempt, &args.address));
    wrong_peer.unwrap_or_else(|| Failure::new(error, hints::of_attempts(attempts, args))).with_code(error.classify())
}

/// The transport of a connection for people, and for JSON. That of a circuit is the one to its relay.
fn transport_of(connection: &Connection) -> (String, String) {
    let name = connection.local_addr().transport().unwrap_or(Transport::Tcp).to_string();
    let relayed = if connection.path().circuit().is_some() { ", relayed" } else { "" };
    (format!("{name}{relayed}"), name.to_lowercase().replace(' ', "_"))
}

/// Waits for `timeout`, or forever without one.
async fn elapsed(timeout: Option<Duration>) {
    match timeout {
        Some(timeout) => tokio::time::sleep(timeout).await,
        None => std::future::pending().await,
    }
}

/// Returns the failure if another peer than the expected one answered at `address`.
fn wrong_peer_failure(attempt: &FailedAttempt, address: &Multiaddr) -> Option<Failure> {
    let (expected, found) = wrong_peer(attempt)?;
    let right = address.without_peer()?.with_peer(found).ok()?;
    Some(Failure::new(
        format_args!("another peer answered at {}: {found} instead of {expected}", attempt.addr),
        format!("if that is the peer you mean, use {right}"),
    ))
}

/// Returns the expected and the actual peer, if an attempt failed because they differ.
fn wrong_peer(attempt: &FailedAttempt) -> Option<(PeerId, PeerId)> {
    match &attempt.why {
        DialFailure::Closed(CloseReason::Protocol(
            ProtocolError::Noise(noise::Error::WrongPeer { expected, found })
            | ProtocolError::Tls(tls::Error::WrongPeer { expected, found }),
        )) => Some((*expected, *found)),
        _ => None,
    }
}

/// Parses the values of `--announce`, whose ports can depend on `--listen`.
fn announced(texts: &[String], listen: &[Multiaddr]) -> Result<Vec<Multiaddr>, Failure> {
    let wrong = |text, why| Failure::usage(format_args!("cannot announce \"{text}\"")).with_hint(why);
    texts.iter().map(|text| address::to_announce(text, listen).map_err(|why| wrong(text, why))).collect()
}

/// A free loopback port.
fn loopback() -> Result<Multiaddr, Failure> {
    "/ip4/127.0.0.1/tcp/0".parse().map_err(|error| Failure::new(error, "report this as a bug in septa"))
}
