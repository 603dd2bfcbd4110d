//! `septa dht`.

use std::{convert::Infallible, future::pending, time::Duration};

use septa_core::Multiaddr;
use septa_driver::{
    dht::{Config, Contact, Dht, Error, Key, Mode, Provided},
    mesh::Mesh,
    node::{Component, Event, Subscription},
};
use serde_json::json;

use crate::{
    args::{DhtArgs, DhtCommand, DhtTarget},
    context::Context,
    failure::Failure,
    output::{Output, untrusted, warn},
    signals,
};

/// Pause after an announcement that has reached no server.
const RETRY: Duration = Duration::from_secs(5);

pub(crate) async fn run(context: &Context, command: DhtCommand) -> Result<(), Failure> {
    match command {
        DhtCommand::Find { target, join, count } => {
            let work = async |dht: &Dht| find(dht, target, count, context.output).await;
            super::unless_stopped(joined(context, join, Mode::Client, &[], work)).await
        }
        DhtCommand::Provide { key, join, listen, client } => {
            let mode = if client { Mode::Client } else { join.network.mode };
            let output = context.output;
            tokio::select! {
                _ = signals::stop_requested() => Ok(()),
                outcome = joined(context, join, mode, &listen, async |dht| provide(dht, key, output).await) => outcome,
            }
        }
    }
}

/// Runs `work` on a node that searches for servers.
async fn joined(
    context: &Context,
    args: DhtArgs,
    mode: Mode,
    listen: &[Multiaddr],
    work: impl AsyncFnOnce(&Dht) -> Result<(), Failure>,
) -> Result<(), Failure> {
    const BUG: &str = "report this as a bug in septa";
    let has_addresses = !args.address.is_empty();
    if mode == Mode::Client && args.no_mdns && !has_addresses {
        return Err(Failure::usage("with --no-mdns, give the address of a server"));
    }
    let node = context.build_node(context.node(context.identity(args.identity.as_deref())?, None)?)?;
    let events = node.events();
    let dht = Dht::with_config(&node, Config { mode, ..args.network }).map_err(|error| Failure::new(error, BUG))?;
    for address in listen {
        let bound =
            node.listen(address).await.map_err(|error| Failure::new(error, "choose another --listen address"))?;
        context
            .output
            .print(format_args!("listening on {bound}"), json!({ "event": "listening", "address": bound.to_string() }));
    }
    let _discovery = Mesh::builder(&node)
        .mdns(!args.no_mdns)
        .exchange(false)
        .bootstrap(args.address)
        .build()
        .map_err(|error| Failure::new(error, BUG))?;
    tokio::select! {
        outcome = work(&dht) => outcome,
        never = report_discovery(events, has_addresses) => match never {},
    }
}

async fn report_discovery(mut events: Subscription, has_addresses: bool) -> Infallible {
    // Being the first node of a network is no failure.
    let matters = |component: &Component| has_addresses || *component != Component::Bootstrap;
    while let Some(event) = events.next().await {
        match event {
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
async fn provide(dht: &Dht, key: Key, output: Output) -> Result<(), Failure> {
    dht.announce(key.clone()).map_err(failure)?;
    output.print(
        "providing the key until Ctrl-C; waiting for a server to tell",
        json!({ "event": "providing", "key": key.to_string() }),
    );
    loop {
        dht.wait_for_peers(1).await.map_err(failure)?;
        if let Ok(Provided { servers, complete, .. }) = dht.provide(key.clone()).await {
            let json = json!({ "event": "provided", "servers": servers, "complete": complete });
            output.print(format_args!("servers told: {servers}"), json);
            return pending().await;
        }
        tokio::time::sleep(RETRY).await;
    }
}

fn failure(error: Error) -> Failure {
    let is_alone = error == Error::NoServers;
    Failure::new(
        error,
        if is_alone { "check --network, and give the address of a running server" } else { "try again" },
    )
}
