//! `septa relay`.

use septa_core::Multiaddr;
use septa_driver::{
    nat::{RelayConfig, is_public},
    node::{EventFilter, EventKind},
};

use super::{
    listen::print_listening,
    monitors::{Monitors, start_log},
};
use crate::{
    args::RelayArgs,
    context::Context,
    failure::Failure,
    identity_file,
    log::{self, relay::RelayLog},
    output::warn,
    own_sockets::own_sockets,
    packages::Home,
    signals,
};

/// Prints the addresses to hand out, and relays until told to stop.
pub(crate) async fn run(context: &Context, args: RelayArgs) -> Result<(), Failure> {
    let relay_log = RelayLog::enable();
    start_log(&args.monitor, log::Filter::default())?;
    let announced = super::announced(&args.announce, &args.listen)?;
    let file = args.identity.map_or_else(|| Home::usual_file("relay.key", "pass --identity FILE"), Ok)?;
    let identity = identity_file::load_or_create(&file, "changes the relay's address")?;
    let terms = match args.allow.len() {
        0 => "It serves anyone for hole punching, and cuts a circuit after 2 minutes or 128 KiB.".to_owned(),
        1 => "It serves 1 peer, without limits.".to_owned(),
        peers => format!("It serves {peers} peers, without limits."),
    };
    // A new identity would not be on the list.
    let option = if args.allow.is_empty() { "" } else { " --identity FILE" };
    let config = if args.allow.is_empty() { RelayConfig::default() } else { RelayConfig::allowing(args.allow) };
    let node = context.build_node(context.node(identity, None)?.serve_relay(config).announce(announced.clone()))?;
    let denials = node.subscribe(EventFilter::new().kind(EventKind::Denied));
    for address in &args.listen {
        node.listen(address).await.map_err(|error| Failure::new(error, "choose another --listen address"))?;
    }
    let monitors = Monitors::start(&args.monitor, &node, context.output).await?;

    let mut addresses: Vec<_> = announced.iter().filter_map(Multiaddr::without_peer).collect();
    if addresses.is_empty() {
        let mut sockets = own_sockets(&node).await;
        if sockets.iter().any(|socket| is_public(socket.ip())) {
            sockets.retain(|socket| is_public(socket.ip()));
        } else {
            warn("this machine has no public address; if one is forwarded to it, name that with --announce");
        }
        addresses.extend(sockets.into_iter().map(Multiaddr::from_socket_addr));
    }
    let addresses = addresses.iter().filter_map(|address| address.with_peer(node.peer_id()).ok());
    if context.output.is_for_people() {
        let commands: String = addresses.map(|address| format!("  septa listen --relay {address}{option}\n")).collect();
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
