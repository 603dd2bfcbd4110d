//! `septa node`.

use std::{convert::Infallible, future::pending, net::SocketAddr};

use futures_util::future::OptionFuture;
use septa_core::{Identity, Multiaddr};
use septa_driver::{
    Node,
    cluster::{Cluster, ClusterOptions},
};
use serde_json::json;

use super::{
    kept_peers::KeptPeers,
    listen::{listen_addresses, print_listening},
};
use crate::{
    args::NodeFlags,
    control::{self, Socket, Target},
    failure::Failure,
    log,
    monitor::{self, Monitor},
    output::Output,
    settings::{self, ClusterSettings},
    signals,
    world::{AGENT, SHUTDOWN, World},
};

/// Runs a node until told to stop, and then leaves its cluster.
pub(crate) async fn run(world: &World, flags: NodeFlags) -> Result<(), Failure> {
    let (settings, output) = (settings::read(flags)?, world.output);
    log::start(settings.log);
    // First, so that a node that was started twice ends before it meets the cluster.
    let socket = OptionFuture::from(settings.socket.as_deref().map(Socket::bind)).await.transpose()?;
    let identity = settings.identity.unwrap_or_else(|| Identity::generate(world.seed()));
    let node = world.build_node(world.node(identity, None)?)?;
    for address in listen_addresses(settings.listen, true)? {
        let address =
            node.listen(&address).await.map_err(|error| Failure::new(error, "choose another --listen address"))?;
        print_listening(&address, output);
    }
    keep(&node, &settings.peers, output)?;
    let cluster = settings.cluster.map(|settings| join(&node, settings)).transpose()?;
    let target = Target { node, cluster };
    let _monitor = OptionFuture::from(settings.http.map(|http| serve_http(http, &target, output))).await.transpose()?;
    tokio::select! {
        never = serve_socket(socket.as_ref(), &target) => match never {},
        never = announce_ready(&target, output) => match never {},
        outcome = leave_when_stopped(&target) => outcome,
    }
}

/// Stays connected to the seeds of a plain node.
fn keep(node: &Node, peers: &[Multiaddr], output: Output) -> Result<(), Failure> {
    let (mut events, mut kept) = (node.events(), KeptPeers::remembered(node, output));
    // Nodes often share one list of seeds.
    peers
        .iter()
        .filter(|address| address.peer_id() != Some(node.peer_id()))
        .try_for_each(|address| kept.add(address))?;
    tokio::spawn(async move {
        while let Some(event) = events.next().await {
            kept.hear(&event);
        }
    });
    Ok(())
}

fn join(node: &Node, settings: ClusterSettings) -> Result<Cluster, Failure> {
    let ClusterSettings { name, key, second_key, leave_timeout, config } = settings;
    signals::extend_grace(leave_timeout);
    let mut options = ClusterOptions::new(&name, key).config(config).version(AGENT).leave_timeout(leave_timeout);
    if let Some(key) = second_key {
        options = options.second_key(key);
    }
    Cluster::start(node, options).map_err(|error| Failure::new(error, "report this as a bug in septa"))
}

async fn serve_http(address: SocketAddr, target: &Target, output: Output) -> Result<Monitor, Failure> {
    let monitor = monitor::serve(address, &target.node, target.cluster.as_ref()).await.map_err(|error| {
        Failure::new(format_args!("cannot serve HTTP on {address}: {error}"), "choose another --http port")
    })?;
    let address = monitor.local_addr().to_string();
    output.print(format_args!("HTTP {address}"), json!({ "event": "http", "address": address }));
    Ok(monitor)
}

async fn serve_socket(socket: Option<&Socket>, target: &Target) -> Infallible {
    match socket {
        Some(socket) => control::serve(socket, target).await,
        None => pending().await,
    }
}

async fn announce_ready(target: &Target, output: Output) -> Infallible {
    if OptionFuture::from(target.cluster.as_ref().map(Cluster::ready)).await.transpose().is_ok() {
        output.print("READY", json!({ "event": "ready" }));
    }
    pending().await
}

async fn leave_when_stopped(target: &Target) -> Result<(), Failure> {
    signals::stop_requested().await;
    let left = target.leave().await;
    // The socket is held until the ports are closed, so that a successor can wait for it to disappear.
    target.node.shutdown(SHUTDOWN).await;
    left
}
