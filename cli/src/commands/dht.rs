//! `septa dht`.

use std::{convert::Infallible, future::pending, time::Duration};

use septa_core::Multiaddr;
use septa_driver::{
    Node, NodeBuilder,
    dht::{Config, Contact, Dht, Error, Key, Mode, Provided},
    mesh::Mesh,
    node::{Component, Event, Subscription},
};
use serde_json::json;

use super::{dht_values, listen::print_listeners};
use crate::{
    args::{
        DhtArgs, DhtCommand, DhtTarget,
        address::{self, Binding},
    },
    context::{Context, FALLBACK},
    failure::Failure,
    output::{Output, untrusted, warn},
    own_sockets, port_map,
    settings::dht::DhtSettings,
    signals,
};

/// Pause after the first announcement that no server has stored. It doubles up to [`LAST_RETRY`].
const RETRY: Duration = Duration::from_secs(5);
const LAST_RETRY: Duration = Duration::from_secs(600);

pub(crate) async fn run(context: &Context, command: DhtCommand) -> Result<(), Failure> {
    match command {
        DhtCommand::Find { target, join, count } => {
            let work = async |_: &Node, dht: &Dht| find(dht, target, count, context.output).await;
            super::unless_stopped(joined(context, join, Mode::Client, &[], |builder| builder, work)).await
        }
        DhtCommand::Put { key, value, join, quorum } => {
            let value = dht_values::read(value)?;
            let work = async |_: &Node, dht: &Dht| dht_values::put(dht, key, &value, quorum, context.output).await;
            super::unless_stopped(joined(context, join, Mode::Client, &[], |builder| builder, work)).await
        }
        DhtCommand::Get { key, join, quorum } => {
            let work = async |_: &Node, dht: &Dht| dht_values::get(dht, key, quorum, context.output).await;
            super::unless_stopped(joined(context, join, Mode::Client, &[], |builder| builder, work)).await
        }
        DhtCommand::Provide { key, join, listen, client, announce, relays, port_map } => {
            let mode = if client { Mode::Client } else { join.network.mode };
            let announce = super::announced(&announce, &address::expand(&listen))?;
            let configure = |builder| port_map.configure(relays.configure(builder)).announce(announce);
            let work = async |node: &Node, dht: &Dht| {
                relays.reserve(node).await?;
                for address in port_map::addresses(node).await? {
                    print_listening(&address, context.output);
                }
                provide(dht, key, mode, context.output).await
            };
            tokio::select! {
                biased;
                _ = signals::stop_requested() => Ok(()),
                outcome = joined(context, join, mode, &listen, configure, work) => outcome,
            }
        }
    }
}

/// Runs `work` on a node that searches for servers.
async fn joined(
    context: &Context,
    args: DhtArgs,
    mode: Mode,
    listen: &[Binding],
    configure: impl FnOnce(NodeBuilder) -> NodeBuilder,
    work: impl AsyncFnOnce(&Node, &Dht) -> Result<(), Failure>,
) -> Result<(), Failure> {
    const BUG: &str = "report this as a bug in septa";
    let has_addresses = !args.address.is_empty();
    if mode == Mode::Client && args.no_mdns && !has_addresses {
        return Err(Failure::usage("with --no-mdns, give the address of a server"));
    }
    let builder = context.node(context.identity(args.identity.as_deref())?, None)?.transport_fallback(FALLBACK);
    let (node, events) = context.build_node_with(configure(builder), Node::events)?;
    let dht = DhtSettings::new(Config { mode, ..args.network }).join(&node)?;
    if !listen.is_empty() {
        print_listeners(&own_sockets::listen(&node, listen).await?, listen, context.output, print_listening);
    }
    let _discovery = Mesh::builder(&node)
        .mdns(!args.no_mdns)
        .exchange(false)
        .bootstrap(args.address)
        .build()
        .map_err(|error| Failure::new(error, BUG))?;
    tokio::select! {
        outcome = work(&node, &dht) => outcome,
        never = report_discovery(events, has_addresses) => match never {},
    }
}

fn print_listening(address: &Multiaddr, output: Output) {
    output
        .print(format_args!("listening on {address}"), json!({ "event": "listening", "address": address.to_string() }));
}

async fn report_discovery(mut events: Subscription, has_addresses: bool) -> Infallible {
    // Being the first node of a network is no failure.
    let matters = |component: &Component| has_addresses || *component != Component::Bootstrap;
    while let Some(event) = events.next().await {
        match event {
            // The log prints this for every command.
            Event::Failing { component: Component::Congestion, .. } => {}
            Event::Failing { component, cause } if matters(&component) => {
                warn(format_args!("{component} does not work: {cause}"))
            }
            Event::Recovered { component } if matters(&component) => warn(format_args!("{component} works again")),
            _ => {}
        }
    }
    pending().await
}

async fn find(dht: &Dht, target: DhtTarget, count: u8, output: Output) -> Result<(), Failure> {
    let (found, missing) = match target {
        DhtTarget::Peer(peer) => {
            (dht.find_peer(peer).await.map(Vec::from_iter), "no server knows a working address of this peer")
        }
        DhtTarget::Providers(key) => {
            (dht.find_holders(key, count.into()).await, "no server knows a provider of this key")
        }
    };
    let found = found.map_err(failure)?;
    if found.is_empty() {
        return Err(Failure::missing(missing, "check the spelling, and that the peer runs in this network"));
    }
    let (mut lines, mut peers) = (Vec::new(), Vec::new());
    for Contact { id, addrs } in found {
        let addresses: Vec<String> = addrs.iter().map(|addr| format!("{addr}/p2p/{id}")).collect();
        peers.push(json!({ "peer": id.to_string(), "addresses": addresses }));
        lines.extend(addresses.is_empty().then(|| format!("/p2p/{id}")));
        lines.extend(addresses.iter().map(|address| untrusted(address)));
    }
    output.result(lines.join("\n"), json!({ "ok": true, "found": peers }));
    Ok(())
}

/// Reports the first announcement, and then leaves the renewals to the DHT.
async fn provide(dht: &Dht, key: Key, mode: Mode, output: Output) -> Result<(), Failure> {
    dht.announce(key.clone()).map_err(failure)?;
    output.print(
        "providing the key until Ctrl-C; waiting for a server to tell",
        json!({ "event": "providing", "key": key.to_string() }),
    );
    let (mut pause, mut last_error) = (RETRY, None);
    loop {
        dht.wait_for_peers(1).await.map_err(failure)?;
        match dht.provide(key.clone()).await {
            Ok(Provided { servers, complete, .. }) => {
                let json = json!({ "event": "provided", "servers": servers, "complete": complete });
                output.print(format_args!("servers told: {servers}"), json);
                return pending().await;
            }
            // A node learns the address of its interface from its first peers, so one attempt proves nothing. A server
            // is of use without its key.
            Err(error @ Error::NoAddress) if mode == Mode::Client && last_error == Some(error) => {
                return Err(failure(error));
            }
            Err(error) if last_error.replace(error) != Some(error) => {
                let (cause, advice) = explain(error);
                warn(format_args!("the key is not announced yet: {cause}; {advice}"));
            }
            Err(_) => {}
        }
        tokio::time::sleep(pause).await;
        pause = LAST_RETRY.min(2 * pause);
    }
}

pub(super) fn failure(error: Error) -> Failure {
    let (cause, advice) = explain(error);
    Failure::new(cause, advice).with_code(error.classify())
}

/// Returns the cause, and advice.
fn explain(error: Error) -> (String, &'static str) {
    match error {
        Error::NoServers => (
            "no server of this DHT network has answered".to_owned(),
            "check --network, and give the address of a server that is running and not overloaded",
        ),
        Error::NoAddress => (
            "this node has no address at which peers of the DHT could reach it".to_owned(),
            "give its public address with --announce, or with --relay one that septa relay prints",
        ),
        Error::ValueRefused => (
            "no DHT server has accepted the value".to_owned(),
            "add a server that runs septa node with --dht and enough --dht-memory, which takes all keys outside /pk/ \
             and /ipns/; other servers can demand a key with a /NAMESPACE/, or a value of a certain form or size",
        ),
        Error::Superseded => {
            ("the DHT servers keep another value for this key".to_owned(), "put it again, or use another key")
        }
        Error::NoQuorum { reached, needed } => {
            (format!("the value is on only {reached} of {needed} servers"), "lower --quorum, or add servers")
        }
        Error::TooLong { max } => (format!("the value is longer than {max} bytes"), "share such data with septa send"),
        _ => (error.to_string(), "try again"),
    }
}
