//! `septa chat`.

mod editor;
mod input;
mod room;
mod roster;
mod screen;

use std::{
    env,
    io::{self, IsTerminal},
    time::Duration,
};

use septa_core::Multiaddr;
use septa_driver::{
    Node,
    mesh::Mesh,
    node::{Component, Event},
};
use serde_json::json;
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::relays;
use crate::{
    args::{self, ChatArgs},
    context::Context,
    failure::Failure,
    own_sockets::own_sockets,
    shell, signals,
};
use input::{Input, MAX_LINE};
use room::Room;
use screen::Screen;

/// How often the room looks for new neighbours and silent participants.
const TICK: Duration = Duration::from_millis(500);
/// Time that the farewell can wait for a peer that does not read.
const FAREWELL: Duration = Duration::from_millis(500);

const HELP: [&str; 5] = [
    "/who        list the people here",
    "/nick NAME  change your nick; the part after # comes from your key and stays",
    "/help       show this",
    "/quit       leave, as Ctrl-C and Ctrl-D do",
    "//TEXT      send a line that begins with a slash",
];

/// Publishes the lines of standard input and prints those of others, until the input ends.
pub(crate) async fn run(context: &Context, args: ChatArgs) -> Result<(), Failure> {
    let is_dialable = |address: &Multiaddr| super::is_dialable(address) || address.to_string().starts_with("/dnsaddr/");
    if let Some(address) = args.address.iter().find(|address| !is_dialable(address)) {
        return Err(Failure::usage(format_args!(
            "{address} is neither a plain TCP address, a relayed one nor /dnsaddr"
        )));
    }
    let builder = context.node(context.identity(args.identity.as_deref())?, args.keylog.as_deref())?;
    let node = context.build_node(args.relays.configure(builder))?;
    let (mut events, mut paths) = (node.events(), relays::path_events(&node));
    for address in &args.listen {
        let address =
            node.listen(address).await.map_err(|error| Failure::new(error, "choose another --listen address"))?;
        context.output.json_only(|| json!({ "event": "listening", "address": address.to_string() }));
    }
    let relayed = args.relays.reserve(&node).await?;
    for address in &relayed {
        context.output.json_only(|| json!({ "event": "listening", "address": address.to_string() }));
    }
    let has_addresses = !args.address.is_empty();
    let mesh = Mesh::builder(&node).mdns(!args.no_mdns).bootstrap(args.address).build();
    let mesh = mesh.map_err(|error| Failure::new(error, "report this as a bug in septa"))?;
    let invitations = invitations(&node, &args.topic, relayed).await;
    let nick = args.nick.unwrap_or_else(login_name);
    let room = Room::join(&node, &mesh, &args.topic, nick, invitations, Screen::new(context.output))?;
    // Those in other networks cannot find this chat by themselves.
    if !args.relays.relay.is_empty() {
        room.invite();
    }

    let report_node = async {
        while let Some(event) = events.next().await {
            match event {
                // Being the first in a chat is no failure.
                Event::Failing { component: Component::Bootstrap, .. }
                | Event::Recovered { component: Component::Bootstrap }
                    if !has_addresses => {}
                Event::Failing { component, cause } => {
                    room.screen.notice(format_args!("{component} does not work: {cause}"))
                }
                Event::Recovered { component } => room.screen.notice(format_args!("{component} works again")),
                _ => {}
            }
        }
    };
    let report_mesh = async {
        while let Some(notice) = mesh.next_notice().await {
            room.screen.notice(notice);
        }
    };
    let report_relays = async {
        loop {
            room.screen.notice(relays::next_limited(&node, &mut paths).await);
        }
    };
    let tick = async {
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            room.tick().await;
        }
    };
    let outcome = tokio::select! {
        _ = signals::stop_requested() => Ok(()),
        outcome = converse(&room, args.timeout) => outcome,
        () = room.listen() => Err(Failure::new("the chat has stopped", "report this as a bug in septa")),
        (never, (), (), ()) = futures_util::future::join4(tick, report_node, report_mesh, report_relays) => never,
    };
    let _ = timeout(FAREWELL, room.leave()).await;
    mesh.shutdown().await;
    outcome
}

/// Handles standard input. A line from a pipe waits up to `peer_timeout` for a peer.
async fn converse(room: &Room, peer_timeout: Duration) -> Result<(), Failure> {
    let unreadable =
        |error: io::Error| Failure::new(format_args!("cannot read the input: {error}"), "check its source");
    let is_person = io::stdin().is_terminal();
    let mut inputs = input::read(room.screen.has_editor()).map_err(unreadable)?;
    while let Some(input) = inputs.recv().await {
        let input = match input.map_err(unreadable)? {
            Input::Key(byte) => room.screen.handle_key(byte),
            other => Some(other),
        };
        let line = match input {
            Some(Input::Line(line)) => line,
            Some(Input::End) => break,
            _ => continue,
        };
        let too_long = || Failure::new(format_args!("a line of more than {MAX_LINE} bytes was not sent"), "split it");
        match line.split_once(' ').unwrap_or((&line, "")) {
            _ if line.len() > MAX_LINE && is_person => room.screen.notice(too_long()),
            _ if line.len() > MAX_LINE => return Err(too_long()),
            _ if line.trim().is_empty() => {}
            ("/quit", _) => break,
            ("/who", _) => room.who(),
            ("/help", _) => HELP.iter().for_each(|line| room.screen.notice(line)),
            ("/nick", nick) => match args::nick(nick.trim()) {
                Ok(nick) => room.rename(nick).await,
                Err(rule) => room.screen.notice(rule),
            },
            // A word with further slashes is a path or an address.
            (word, _) if is_person && word.rfind('/') == Some(0) => {
                room.screen.notice(format_args!("there is no command {word}; try /help"));
            }
            _ => {
                if !is_person {
                    room.wait_for_peer(peer_timeout).await?;
                }
                room.say(if line.starts_with("//") { &line[1..] } else { &line }).await?;
            }
        }
    }
    Ok(())
}

fn login_name() -> String {
    let name = ["USER", "USERNAME"].into_iter().find_map(|variable| args::nick(&env::var(variable).ok()?).ok());
    name.unwrap_or_else(|| "guest".to_owned())
}

/// Returns the commands with which others can join, one for each relay and each address of this machine.
async fn invitations(node: &Node, topic: &str, relayed: Vec<Multiaddr>) -> Vec<String> {
    let topic = if topic == args::CHAT_TOPIC { String::new() } else { format!(" --topic={}", shell::quoted(topic)) };
    let command = |socket| format!("septa chat{topic} {}/p2p/{}", Multiaddr::from_socket_addr(socket), node.peer_id());
    let relayed = relayed.into_iter().map(|address| format!("septa chat{topic} {address}"));
    relayed.chain(own_sockets(node).await.into_iter().map(command)).collect()
}
