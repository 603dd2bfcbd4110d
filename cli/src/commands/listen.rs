//! `septa listen`.

use std::{collections::BTreeSet, mem, net::Ipv4Addr, path::Path, sync::Arc};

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
    args::{
        ListenArgs,
        address::{Binding, any_tcp_port},
    },
    context::{Context, FALLBACK, SHUTDOWN, shut_down},
    echo,
    failure::Failure,
    log,
    output::{Output, untrusted, warn},
    own_sockets::{self, all_addresses, ip_of},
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
    let listeners = args.listen.iter().map(|listen| &listen.address);
    super::check_quic(context, args.keylog.as_deref(), listeners.clone().chain(&args.peer).chain(&args.relays.relay))?;
    let mut builder = context.node(context.identity(args.identity.as_deref())?, args.keylog.as_deref())?;
    builder = builder.websocket(crate::websocket::config(&args.websocket, listeners)?);
    builder = args.port_map.configure(builder);
    builder = builder.config(limits).transport_fallback(FALLBACK);
    if args.perf {
        builder = builder.serve_perf(u64::MAX);
    }
    if let Some(file) = &args.book {
        builder = builder.storage(Arc::new(open_book(file)?));
    }

    let output = context.output;
    let mut tasks = JoinSet::new();
    let setup = |node: &Node| subscribe(node, &args.echo, output, &mut tasks);
    let (node, subscribed) = context.start_node(args.relays.configure(builder), book_failure, setup).await?;
    let (events, mut kept) = subscribed?;
    let monitors = Monitors::start(&args.monitor, &node, output).await?;
    listen(&node, &args, output).await?;
    kept.add(&args.peer)?;
    tasks.spawn(report(node.clone(), events, kept, output));

    tokio::select! {
        biased;
        _ = signals::stop_requested() => {}
        () = super::elapsed(timeout) => {}
    }
    let stored = shut_down(&node).await;
    monitors.stop().await;
    // These tasks end with the node, after printing how each connection ended.
    let _ = tokio::time::timeout(SHUTDOWN, tasks.join_all()).await;
    stored
}

fn open_book(file: &Path) -> Result<FileStorage, Failure> {
    FileStorage::open(file).map_err(book_failure)
}

fn book_failure(error: StorageError) -> Failure {
    Failure::new(error, "check the file given to --book")
}

/// Subscribes to events and streams. It runs before the node dials the peers of its book.
fn subscribe(
    node: &Node,
    echo: &[ProtocolId],
    output: Output,
    tasks: &mut JoinSet<()>,
) -> Result<(Subscription, KeptPeers), Failure> {
    let events = node.events();
    tell_damage(node.recollection(), output);
    for protocol in BTreeSet::from_iter(echo.iter().cloned()) {
        let streams = node.accept(protocol).map_err(|error| Failure::new(error, "choose another --echo protocol"))?;
        tasks.spawn(serve(node.clone(), streams, output));
    }
    Ok((events, KeptPeers::remembered(node, output)))
}

/// Listens as the arguments say, and prints the addresses.
async fn listen(node: &Node, args: &ListenArgs, output: Output) -> Result<(), Failure> {
    let has_relays = !args.relays.relay.is_empty();
    let mut addresses = if !args.listen.is_empty() {
        own_sockets::listen(node, &args.listen).await?
    } else if has_relays || args.port_map.port_map {
        own_sockets::listen(node, &[Binding { adds_quic: true, ..any_tcp_port(Ipv4Addr::UNSPECIFIED) }]).await?
    } else if args.peer.is_empty() {
        own_sockets::listen(node, &[any_tcp_port(Ipv4Addr::LOCALHOST)]).await?
    } else {
        Vec::new()
    };
    let relayed = args.relays.reserve(node).await?;
    addresses = [port_map::addresses(node).await?, addresses].concat();

    if output.is_for_people() {
        if addresses.iter().filter_map(ip_of).any(|ip| ip.is_unspecified()) {
            let own = all_addresses(node).await;
            addresses = own.iter().filter_map(|address| address.with_peer(node.peer_id()).ok()).collect();
        }
        let invitation = Invitation { echo: args.echo.first().cloned(), perf: args.perf };
        output.note(invitation.text(if has_relays { &relayed } else { &addresses }));
    } else {
        print_listeners(&[relayed, addresses].concat(), &args.listen, output, print_listening);
    }
    Ok(())
}

/// Prints each listener with `print`, except for the added ones of QUIC.
///
/// Those come last and have another label, because scripts expect one line for each address that they have given.
pub(super) fn print_listeners(
    listeners: &[Multiaddr],
    given: &[Binding],
    output: Output,
    print: fn(&Multiaddr, Output),
) {
    let (added, named): (Vec<_>, Vec<_>) = listeners.iter().partition(|address| own_sockets::is_added(address, given));
    for address in named {
        print(address, output);
    }
    for address in added {
        output.print(format_args!("QUIC {address}"), json!({ "event": "quic", "address": address.to_string() }));
    }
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

/// Prints events until the node has shut down.
async fn report(node: Node, mut events: Subscription, mut kept: KeptPeers, output: Output) {
    let mut circuits = BTreeSet::new();
    let mut lost = 0;
    while let Some(event) = events.next().await {
        let reported = mem::replace(&mut lost, events.lost_events());
        if lost > reported {
            warn(format_args!("up to {} events are missing here, because too many came at once", lost - reported));
        }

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

async fn serve(node: Node, mut streams: IncomingStreams, output: Output) {
    let protocol = streams.protocol().clone();
    while let Some(inbound) = streams.next().await {
        tokio::spawn(serve_stream(node.clone(), inbound, protocol.clone(), output));
    }
}

async fn serve_stream(node: Node, inbound: InboundStream, protocol: ProtocolId, output: Output) {
    let (peer, protocol) = (inbound.peer.to_string(), protocol.as_str());
    output.print(
        format_args!("stream opened by {peer}: {}", untrusted(protocol)),
        json!({ "event": "stream opened", "peer": peer, "protocol": protocol }),
    );
    match echo::serve(node, inbound.stream).await {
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
