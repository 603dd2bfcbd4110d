//! `septa chat`.

mod announcer;
#[cfg(any(feature = "ssh", test))]
mod authorized_keys;
mod conversation;
mod editor;
#[cfg(test)]
pub(crate) mod fuzz;
mod input;
mod network;
mod outbox;
mod person;
mod receipts;
mod room;
mod roster;
mod screen;
#[cfg_attr(not(feature = "ssh"), path = "no_ssh.rs")]
mod ssh;
mod wire;

use std::{
    convert::Infallible,
    env,
    io::{self, IsTerminal},
    time::Duration,
};

use futures_util::future::OptionFuture;
use septa_core::Multiaddr;
use septa_driver::{Node, mesh::Mesh};
use serde_json::json;
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::relays;
use crate::{
    args::{self, ChatArgs, Relays, address::Binding},
    context::{Context, FALLBACK},
    failure::Failure,
    own_sockets, port_map, signals,
};
use network::Network;
use person::{Outlet, Person};
use room::Room;
use roster::Name;
use screen::Screen;
use ssh::Server;
pub(crate) use wire::MAX_GUESTS;
use wire::Presence;

/// How often the room looks for new neighbours and silent participants.
const TICK: Duration = Duration::from_millis(500);
/// Time that the farewell can wait for a peer that does not read.
const FAREWELL: Duration = Duration::from_millis(500);

/// Publishes the lines of standard input and prints those of others, until the input ends.
pub(crate) async fn run(context: &Context, mut args: ChatArgs) -> Result<(), Failure> {
    let is_dialable = |address: &Multiaddr| super::is_dialable(address) || address.to_string().starts_with("/dnsaddr/");
    if let Some(address) = args.address.iter().find(|address| !is_dialable(address)) {
        return Err(Failure::usage(format_args!(
            "{address} is not an address of TCP, /quic-v1, /ws or a relay, nor a /dnsaddr"
        )));
    }
    let listeners = args.listen.iter().map(|listen| &listen.address);
    let websocket = crate::websocket::config(&args.websocket, listeners.clone())?;
    super::check_quic(context, args.keylog.as_deref(), listeners.chain(&args.address).chain(&args.relays.relay))?;
    limit_audience(&mut args)?;
    let server = Server::bind(context, &args.ssh).await?;
    let builder = context.node(context.identity(args.identity.as_deref())?, args.keylog.as_deref())?;
    let builder = args.port_map.configure(builder.transport_fallback(FALLBACK));
    let all_relays = Relays { relay: [&args.relays.relay[..], &network::borrowed_relays(&args)].concat() };
    let builder = all_relays.configure(builder.websocket(websocket));
    let (node, mut events) = context.build_node_with(builder, Node::events)?;
    let mut paths = relays::path_events(&node);
    let listening = |address: Multiaddr| {
        context.output.json_only(|| json!({ "event": "listening", "address": address.to_string() }));
    };
    if !args.ssh.closes_room() {
        own_sockets::listen(&node, &args.listen).await?.into_iter().for_each(listening);
    }
    args.relays.reserve(&node).await?.into_iter().for_each(listening);
    let mapped = port_map::addresses(&node).await?;
    for address in &mapped {
        listening(address.clone());
    }
    let mesh =
        Mesh::builder(&node).mdns(!args.no_mdns).bootstrap(args.address.clone()).build().map_err(Failure::bug)?;
    let name = Name::of_node(node.peer_id(), Some(args.nick.clone().unwrap_or_else(|| login_name(server.is_some()))));
    let owner = Person::new(name, Outlet::Screen(Screen::new(context.output)), io::stdin().is_terminal());
    let room = Room::join(&node, &mesh, &args.topic, owner, Network::new(&node, &mesh, &args), server.is_some())?;
    if server.is_some() {
        room.owner.notice(room.network.audience(args.port_map.port_map));
    }
    // Those in other networks cannot find this chat by themselves.
    if !args.relays.relay.is_empty() || !mapped.is_empty() {
        room.network.invite(&room.owner).await;
    }

    let report_node = async {
        while let Some(event) = events.next().await {
            room.network.describe(event).into_iter().for_each(|text| room.owner.notice(text));
        }
    };
    let report_mesh = async {
        while let Some(notice) = mesh.next_notice().await {
            room.owner.notice(notice);
        }
    };
    let report_relays = async {
        loop {
            room.owner.notice(relays::next_limited(&node, &mut paths).await);
        }
    };
    // Announcing can wait for a dead link, which is when the others have most to say.
    let (tick, announce) =
        (each_tick(async || room.tick().await), each_tick(async || room.announcer.announce_if_due().await));
    let guests = OptionFuture::from(server.as_ref().map(|server| server.run(context, &room)));
    let background = async {
        tokio::join!(tick, announce, room.receipts.run(&mesh), guests, report_node, report_mesh, report_relays).0
    };
    let foreground = async {
        let outcome = tokio::select! {
            _ = signals::stop_requested() => Ok(()),
            outcome = conversation::of_owner(&room, args.timeout) => outcome,
            () = room.listen() => Err(Failure::bug("the chat has stopped")),
        };
        let last_lines = async {
            outcome?;
            conversation::end_of_owner(&room).await
        };
        tokio::join!(last_lines, OptionFuture::from(server.as_ref().map(Server::close))).0
    };
    let outcome = tokio::select! {
        outcome = foreground => outcome,
        never = background => match never {},
    };
    // Without it, the others notice the silence.
    let _ = timeout(FAREWELL, room.announcer.publish(Presence::Bye)).await;
    mesh.shutdown().await;
    outcome
}

/// Turns off the ways into the room that the user has not asked for.
fn limit_audience(args: &mut ChatArgs) -> Result<(), Failure> {
    if args.ssh.closes_room() {
        let has_peers = !args.address.is_empty() || !args.relays.relay.is_empty();
        if (has_peers || !args.listen.is_empty() || args.port_map.port_map) && !args.ssh.guests_only {
            let failure = Failure::usage("a guest list closes the room to other nodes");
            return Err(failure.with_hint("add --open to let them in, or leave out the addresses and --port-map"));
        }
        args.address.clear();
        args.relays.relay.clear();
        args.port_map.port_map = false;
    }

    let is_loopback = |listen: &Binding| own_sockets::ip_of(&listen.address).is_some_and(|ip| ip.is_loopback());
    let is_local = !args.listen.is_empty() && args.listen.iter().all(is_loopback);
    args.no_mdns |= args.ssh.closes_room() || !args.address.is_empty() || is_local;
    Ok(())
}

async fn each_tick(work: impl AsyncFn()) -> Infallible {
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        work().await;
    }
}

fn login_name(has_guests: bool) -> String {
    let name = ["USER", "USERNAME"].into_iter().find_map(|variable| args::nick(&env::var(variable).ok()?).ok());
    name.unwrap_or_else(|| if has_guests { "host" } else { "guest" }.to_owned())
}
