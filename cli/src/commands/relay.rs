//! `septa relay`.

use septa_core::{Multiaddr, multiaddr::Transport};
use septa_driver::{
    nat::{RelayConfig, is_public},
    node::{EventFilter, EventKind},
};

use super::{
    listen::print_listening,
    monitors::{Monitors, start_log},
};
use crate::{
    args::{RelayArgs, address},
    context::Context,
    failure::Failure,
    identity_file,
    log::{self, relay::RelayLog},
    output::warn,
    own_sockets::{self, all_addresses, ip_of},
    packages::Home,
    port_map,
    settings::limits::{self, BookStorage},
    signals,
};

/// Prints the addresses to hand out, and relays until told to stop.
pub(crate) async fn run(context: &Context, args: RelayArgs) -> Result<(), Failure> {
    let relay_log = RelayLog::enable();
    start_log(&args.monitor, log::Filter::default())?;
    let announced = announced(&args)?;
    let limits = limits::of_flags(&args.limits, BookStorage::Memory)?;
    let websocket = crate::websocket::config(&args.websocket, args.listen.iter().map(|listen| &listen.address))?;
    // A relay serves every peer, and pages are what it is for.
    let websocket = if args.websocket.allow_origin.is_empty() { websocket.allowed_origins(["*"]) } else { websocket };
    let is_new = args.identity.as_ref().is_some_and(|file| !file.exists());
    let file = args.identity.map_or_else(|| Home::usual_file("relay.key", "pass --identity FILE"), Ok)?;
    let identity = identity_file::load_or_create(&file, "changes the relay's address")?;
    if is_new {
        warn(format_args!("{} did not exist, so the relay has a new identity and address", file.display()));
    }
    let terms = match args.allow.len() {
        0 => "It serves anyone for hole punching, and cuts a circuit after 2 minutes or 128 KiB.".to_owned(),
        1 => "It serves 1 peer, without limits.".to_owned(),
        peers => format!("It serves {peers} peers, without limits."),
    };
    // A new identity would not be on the list.
    let option = if args.allow.is_empty() { "" } else { " --identity FILE" };
    let config = if args.allow.is_empty() { RelayConfig::default() } else { RelayConfig::allowing(args.allow) };
    let builder = args.port_map.configure(context.node(identity, None)?.config(limits).websocket(websocket));
    let node = context.build_node(builder.serve_relay(config).announce(announced.clone()))?;
    let denials = node.subscribe(EventFilter::new().kind(EventKind::Denied));
    own_sockets::listen(&node, &args.listen).await?;
    let monitors = Monitors::start(&args.monitor, &node, context.output).await?;

    let mut addresses: Vec<_> = announced.iter().filter_map(Multiaddr::without_peer).collect();
    if addresses.is_empty() {
        port_map::addresses(&node).await?;
        addresses = all_addresses(&node).await;
        let has_public_ip = |address: &Multiaddr| ip_of(address).is_some_and(is_public);
        if addresses.iter().any(has_public_ip) {
            addresses.retain(has_public_ip);
        } else {
            warn("this machine has no public address; if one is forwarded to it, name that with --announce");
        }
    }
    let addresses = addresses.iter().filter_map(|address| address.with_peer(node.peer_id()).ok());
    if context.output.is_for_people() {
        let (web, others): (Vec<_>, Vec<_>) =
            addresses.partition(|it| it.transport().is_some_and(Transport::is_websocket));
        let (tcp, quic): (Vec<_>, Vec<_>) = others.into_iter().partition(|it| it.transport() == Some(Transport::Tcp));
        let key = crate::shell::swarm_key_option();
        let list = |addresses: &[Multiaddr]| {
            String::from_iter(
                addresses.iter().map(|address| format!("  septa listen --relay {address}{option}{key}\n")),
            )
        };
        let between = if tcp.is_empty() || quic.is_empty() { "" } else { "\nOr over QUIC, if UDP gets here:\n\n" };
        let mut commands = format!("{}{between}{}", list(&tcp), list(&quic));
        if !commands.is_empty() && !web.is_empty() {
            commands += "\nOr over WebSocket, with the address that web pages use too:\n\n";
        }
        commands += &list(&web);
        context
            .output
            .note(format_args!("Relaying. On a machine that others want to reach, type:\n\n{commands}\n{terms}"));
    } else {
        addresses.for_each(|address| print_listening(&address, context.output));
    }

    tokio::select! {
        _ = signals::stop_requested() => {}
        () = super::elapsed(args.timeout) => {}
        never = relay_log.run(denials) => match never {},
    }
    monitors.stop().await;
    Ok(())
}

/// Returns the addresses of `--announce`. A host stands for each transport on which the relay listens.
fn announced(args: &RelayArgs) -> Result<Vec<Multiaddr>, Failure> {
    let listen = address::expand(&args.listen);
    let has = |transport| listen.iter().any(|address| address.transport() == Some(transport));
    let (mut named, mut twins) = (Vec::new(), Vec::new());
    for (text, address) in args.announce.iter().zip(super::announced(&args.announce, &listen)?) {
        let is_host = !address::names_transport(text);
        twins.extend(address::over_quic(&address).filter(|_| is_host && has(Transport::Quic)));
        for mut own in listen.iter().filter_map(Multiaddr::location).filter(|it| is_host && it.transport.is_websocket())
        {
            own.host = address.location().map_or(own.host, |announced| announced.host);
            twins.extend(own.to_multiaddr().ok().filter(|_| own.port != 0));
        }
        named.extend((!is_host || has(Transport::Tcp)).then_some(address));
    }
    Ok([named, twins].concat())
}
