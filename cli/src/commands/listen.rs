//! `septa listen`.

use std::{collections::BTreeSet, net::Ipv4Addr, path::Path, sync::Arc};

use septa_core::{ConnectionId, Multiaddr, PeerId, ProtocolId};
use septa_driver::{
    FileStorage, Node, nat,
    node::{Component, Event, InboundStream, IncomingStreams, Recollection, Subscription},
    storage::StorageError,
};
use serde_json::json;
use tokio::task::JoinSet;

use super::{
    invitation::Invitation,
    kept_peers::{KeptPeers, named_peer},
    monitors::{Monitors, start_log},
    relays,
};
use crate::{
    args::ListenArgs,
    context::{Context, FALLBACK, SHUTDOWN},
    echo,
    failure::Failure,
    log,
    output::{Output, untrusted, warn},
    own_sockets::{all_addresses, ip_of},
    port_map,
    settings::limits::{self, BookStorage},
    signals,
};

/// Accepts connections, keeps those to chosen peers, and prints events until told to stop.
pub(crate) async fn run(context: &Context, args: ListenArgs) -> Result<(), Failure> {
    // Its events are on standard output.
    start_log(&args.monitor, log::Filter::off())?;
    let timeout = args.timeout;
    let storage = if args.book.is_some() { BookStorage::File } else { BookStorage::Memory };
    let limits = limits::of_flags(&args.limits, storage)?;
    args.peer.iter().try_for_each(|address| named_peer(address).map(drop))?;
    super::check_quic(
        context,
        args.keylog.as_deref(),
        [&args.listen, &args.peer, &args.relays.relay].into_iter().flatten(),
    )?;
    let mut builder = context.node(context.identity(args.identity.as_deref())?, args.keylog.as_deref())?;
    builder = builder.websocket(crate::websocket::config(&args.websocket, &args.listen)?);
    builder = args.port_map.configure(builder);
    builder = builder.config(limits).transport_fallback(FALLBACK);
    if args.perf {
        builder = builder.serve_perf(u64::MAX);
    }
    if let Some(file) = &args.book {
        builder = builder.storage(Arc::new(open_book(file)?));
    }
    let node = context.start_node(args.relays.configure(builder), book_failure).await?;
    let monitors = Monitors::start(&args.monitor, &node, context.output).await?;
    let mut tasks = JoinSet::new();
    begin(&node, args, context.output, &mut tasks).await?;
    tokio::select! {
        biased;
        _ = signals::stop_requested() => {}
        () = super::elapsed(timeout) => {}
    }
    let stored = node.try_shutdown(SHUTDOWN).await;
    monitors.stop().await;
    // These tasks end with the node, after printing how each connection ended.
    let _ = tokio::time::timeout(SHUTDOWN, tasks.join_all()).await;
    stored.map_err(|error| {
        Failure::new(
            format_args!("the book is not up to date: {error}"),
            "the next run starts from the last stored version",
        )
    })
}

fn open_book(file: &Path) -> Result<FileStorage, Failure> {
    FileStorage::open(file).map_err(book_failure)
}

fn book_failure(error: StorageError) -> Failure {
    Failure::new(error, "check the file given to --book")
}

/// Starts everything that the arguments ask for.
async fn begin(node: &Node, args: ListenArgs, output: Output, tasks: &mut JoinSet<()>) -> Result<(), Failure> {
    let events = node.events();
    tell_damage(node.recollection(), output);
    let mut kept = KeptPeers::remembered(node, output);
    let invitation = Invitation { echo: args.echo.first().cloned(), perf: args.perf };
    // Protocols must be registered before the first peer asks for them.
    for protocol in args.echo.into_iter().collect::<BTreeSet<ProtocolId>>() {
        let streams = node.accept(protocol).map_err(|error| Failure::new(error, "choose another --echo protocol"))?;
        tasks.spawn(serve(streams, output));
    }
    let mut addresses = Vec::new();
    let everywhere = Multiaddr::from_socket_addr((Ipv4Addr::UNSPECIFIED, 0).into());
    let has_relays = !args.relays.relay.is_empty();
    let is_default = (has_relays || args.port_map.port_map) && args.listen.is_empty();
    let given = if is_default { vec![everywhere] } else { args.listen };
    for address in listen_addresses(given, args.peer.is_empty())? {
        let address =
            node.listen(&address).await.map_err(|error| Failure::new(error, "choose another --listen address"))?;
        addresses.push(address);
    }
    if is_default {
        let port = addresses.first().and_then(Multiaddr::socket_addr).map_or(0, |at| at.port());
        addresses.extend(relays::punch_over_quic(node, port).await);
    }
    let relayed = args.relays.reserve(node).await?;
    addresses = [port_map::addresses(node).await?, addresses].concat();
    if output.is_for_people() {
        if addresses.iter().filter_map(ip_of).any(|ip| ip.is_unspecified()) {
            let own = all_addresses(node).await;
            addresses = own.iter().filter_map(|address| address.with_peer(node.peer_id()).ok()).collect();
        }
        output.note(invitation.text(if has_relays { &relayed } else { &addresses }));
    } else {
        relayed.iter().chain(&addresses).for_each(|address| print_listening(address, output));
    }
    kept.add(&args.peer)?;
    tasks.spawn(report(node.clone(), events, kept, output));
    Ok(())
}

/// Prints an address for scripts to read.
pub(super) fn print_listening(address: &Multiaddr, output: Output) {
    output.print(format_args!("LISTENING {address}"), json!({ "event": "listening", "address": address.to_string() }));
}

/// Prints which part of the book was not read.
fn tell_damage(found: &Recollection, output: Output) {
    let Some((path, why)) = &found.set_aside else { return };
    let (path, why) = (path.display(), untrusted(why));
    let lines: Vec<_> =
        found.unread.iter().map(|unread| json!({ "first": unread.first, "last": unread.last })).collect();
    let json = json!({ "event": "book set aside", "path": path.to_string(), "error": why, "unread_lines": lines });
    if lines.is_empty() {
        output
            .print(format_args!("the book could not be read ({why}) and is now {path}; bans in it do not hold"), json);
    } else {
        output.print(
            format_args!("a part of the book could not be read and is ignored ({why}); a copy of the book is {path}"),
            json,
        );
    }
}

/// Returns the given addresses. Without any, a free loopback port, unless the node only dials.
pub(super) fn listen_addresses(given: Vec<Multiaddr>, must_listen: bool) -> Result<Vec<Multiaddr>, Failure> {
    if given.is_empty() && must_listen { Ok(vec![super::loopback()?]) } else { Ok(given) }
}

/// Prints events until the node has shut down.
async fn report(node: Node, mut events: Subscription, mut kept: KeptPeers, output: Output) {
    let mut circuits = BTreeSet::new();
    while let Some(event) = events.next().await {
        kept.hear(&event);
        if let Some((text, json)) = relays::describe(&event) {
            output.print(text, json);
        }
        match event {
            Event::Opened { peer, connection, endpoints, .. } => {
                circuits.extend(endpoints.remote.is_circuit().then_some(connection));
                let address = endpoints.remote.to_string();
                output.print(
                    format_args!("connected {peer} from {address}"),
                    json!({ "event": "connected", "peer": peer.to_string(), "address": address }),
                );
                tokio::spawn(identify(node.clone(), peer, connection, output));
            }
            Event::Closed { peer: Some(peer), connection, was_open: true, reason } => {
                let is_direct = node.connection(&peer).is_some_and(|current| current.path() == nat::Path::Direct);
                let text = if circuits.remove(&connection) && is_direct {
                    format!("{peer}: the relay is no longer used")
                } else {
                    format!("disconnected {peer}: {reason}")
                };
                // Scripts pair this event with `connected`.
                let json = json!({ "event": "disconnected", "peer": peer.to_string(), "reason": reason.to_string() });
                output.print(text, json);
            }
            // The log has its own record of these.
            Event::Failing { .. } | Event::Recovered { .. } if log::line::is_json() => {}
            // The log prints this for every command.
            Event::Failing { component: Component::Congestion, .. } => {}
            Event::Failing { component, cause } => warn(format_args!("{component} does not work: {cause}")),
            Event::Recovered { component } => warn(format_args!("{component} works again")),
            Event::Denied { remote, reason, .. } => refused(&format!("{remote}: {reason}"), output),
            // The state of the peer reports it.
            Event::HandshakeFailed { peer: Some(peer), .. } if kept.contains(&peer) => {}
            Event::HandshakeFailed { remote, reason, .. } => refused(&format!("{remote}: {reason}"), output),
            _ => {}
        }
    }
}

fn refused(why: &str, output: Output) {
    output.print(format_args!("refused: {why}"), json!({ "event": "refused", "error": why }));
}

async fn identify(node: Node, peer: PeerId, id: ConnectionId, output: Output) {
    let Some(connection) = node.connection(&peer).filter(|connection| connection.id() == Some(id)) else { return };
    // The node asks each new peer. If a peer does not answer, nothing is printed.
    if let Ok(remote) = connection.remote_identify_after(0).await {
        let agent = remote.info().agent_version.clone().unwrap_or_else(|| "no agent name".to_owned());
        output.print(
            format_args!("identified {peer}: {}", untrusted(&agent)),
            json!({ "event": "identified", "peer": peer.to_string(), "agent": agent }),
        );
    }
}

async fn serve(mut streams: IncomingStreams, output: Output) {
    let protocol = streams.protocol().clone();
    while let Some(inbound) = streams.next().await {
        tokio::spawn(serve_stream(inbound, protocol.clone(), output));
    }
}

async fn serve_stream(inbound: InboundStream, protocol: ProtocolId, output: Output) {
    let (peer, protocol) = (inbound.peer.to_string(), protocol.as_str());
    output.print(
        format_args!("stream opened by {peer}: {}", untrusted(protocol)),
        json!({ "event": "stream opened", "peer": peer, "protocol": protocol }),
    );
    match echo::serve(inbound.stream).await {
        Ok(bytes) => output.print(
            format_args!("echo finished for {peer}: {bytes} bytes"),
            json!({ "event": "echo finished", "peer": peer, "protocol": protocol, "bytes": bytes }),
        ),
        Err(error) => output.print(
            format_args!("echo broken for {peer}: {error}"),
            json!({ "event": "echo broken", "peer": peer, "protocol": protocol, "error": error.to_string() }),
        ),
    }
}
