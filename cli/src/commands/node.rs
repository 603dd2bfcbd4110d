//! `septa node`.

use std::{
    convert::Infallible,
    future::pending,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
};

use futures_util::future::{OptionFuture, join_all};
use septa_core::{
    Identity, Multiaddr,
    multiaddr::{Location, Protocol, Transport},
};
use septa_driver::{
    Node,
    cluster::{Cluster, ClusterOptions},
    dht::{Dht, Mode},
};
use serde_json::json;
use tokio::net::lookup_host;

use super::{
    kept_peers::KeptPeers,
    listen::{print_listeners, print_listening},
    loopback,
    monitors::{announce_server, serve_http},
    packages::take_over,
    unless_stopped,
};
use crate::{
    args::{
        NodeFlags,
        address::{self, Binding},
    },
    context::{AGENT, Context, FALLBACK, shut_down},
    control::{Server, Socket, Target},
    failure::Failure,
    http, log,
    output::{Output, warn},
    own_sockets::{first_port, listen_again},
    packages::{Service, cargo_index},
    port_map,
    settings::{self, ClusterSettings, Role, Stateless},
    signals,
};

/// Runs a node until told to stop, and then leaves its cluster.
pub(crate) async fn run(context: &Context, flags: NodeFlags) -> Result<(), Failure> {
    let (settings, output) = (settings::read(flags)?, context.output);
    log::start(settings.log, settings.otlp)?;
    context.set_congestion(settings.congestion);
    let is_further = |path: &_| !matches!(&settings.role, Role::Packages(options) if options.home.socket() == *path);
    // First, so that a node that was started twice ends before it meets the cluster.
    let socket = settings.socket.filter(is_further);
    let mut sockets = Vec::from_iter(OptionFuture::from(socket.as_deref().map(Socket::bind)).await.transpose()?);
    let announced = unless_stopped(resolve(settings.announce)).await?;
    let (target, _dht) = match settings.role {
        Role::Stateless(settings) => start(context, *settings, &announced, sockets.first()).await?,
        Role::Packages(mut options) => {
            options.announce = announced;
            sockets.push(unless_stopped(take_over(&options.home)).await?);
            let given = options.listen.clone();
            let service = Service::start(context, *options).await?;
            print_listeners(&service.node.listen_addrs(), &given, output, print_listening);
            print_mapped(&service.node, output).await?;
            (Target::of_packages(service), None)
        }
    };
    let _monitor = OptionFuture::from(settings.http.map(|http| serve_http(http, &target, output))).await.transpose()?;
    let cargo = settings.cargo.zip(target.packages.clone());
    let _cargo =
        OptionFuture::from(cargo.map(|(port, service)| serve_cargo(port, service, output))).await.transpose()?;
    let servers = sockets.into_iter().map(|socket| Server::start(socket, target.clone())).collect();
    tokio::select! {
        never = announce_ready(&target, output) => match never {},
        outcome = leave_when_stopped(&target, servers) => outcome,
    }
}

/// Starts a member of a cluster or a plain node. Its DHT runs until it is dropped.
async fn start(
    context: &Context,
    mut settings: Stateless,
    announced: &[Multiaddr],
    socket: Option<&Socket>,
) -> Result<(Target, Option<Dht>), Failure> {
    let output = context.output;
    let identity = settings.identity.unwrap_or_else(|| Identity::generate(context.seed()));
    context.set_swarm_key(settings.swarm_key);
    let mut builder = context.node(identity, None)?.config(settings.limits).websocket(settings.websocket);
    // Members are set up alike, so a seed has only the transports that these settings name.
    let listens_on = |transport| settings.listen.iter().any(|it| it.address.transport() == Some(transport));
    if settings.cluster.is_none() || (listens_on(Transport::Tcp) && listens_on(Transport::Quic)) {
        builder = builder.transport_fallback(FALLBACK);
    }
    let node = context.build_node(builder.announce(announced.to_vec()).port_mapping(settings.port_map))?;
    let is_dialed =
        settings.cluster.is_some() || settings.dht.as_ref().is_some_and(|dht| dht.config.mode == Mode::Server);
    let dht = settings.dht.map(|dht| dht.join(&node)).transpose()?;

    if settings.listen.is_empty() {
        let ip = if settings.port_map { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST };
        settings.listen.push(address::any_tcp_port(ip));
    }
    let listeners = listen(&node, &settings.listen, socket.filter(|_| settings.cluster.is_some())).await?;
    print_listeners(&listeners, &settings.listen, output, print_listening);
    let public = [announced, &print_mapped(&node, output).await?].concat();
    if is_dialed {
        let seeds = settings.cluster.as_ref().map_or(&settings.peers, |cluster| &cluster.config.seeds);
        loopback::watch(&node, &address::expand(&settings.listen), &public, seeds);
    }

    keep(&node, &settings.peers, output)?;
    let cluster = settings.cluster.map(|settings| join(&node, settings, &public)).transpose()?;
    Ok((Target { node, cluster, packages: None }, dht))
}

/// Prints the addresses that the router forwards, and returns them without the peer ID.
async fn print_mapped(node: &Node, output: Output) -> Result<Vec<Multiaddr>, Failure> {
    let addresses = port_map::addresses(node).await?;
    for address in &addresses {
        print_listening(address, output);
    }
    Ok(addresses.iter().filter_map(Multiaddr::without_peer).collect())
}

/// Adds the IPs of the names among the addresses, because peers do not pass names on.
async fn resolve(mut addresses: Vec<Multiaddr>) -> Result<Vec<Multiaddr>, Failure> {
    for address in addresses.clone() {
        let Some(Location { host: Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name), port, .. }) =
            address.location()
        else {
            continue;
        };
        if septa_core::multiaddr::notation::check_resolvable(name).is_err() {
            continue;
        }
        let found = lookup_host((name, port)).await.map_err(|error| {
            Failure::new(format_args!("cannot resolve {name}: {error}"), "check --announce, or give an IP address")
        })?;
        addresses.extend(found.filter_map(|at| address.with_socket(at)));
    }
    Ok(addresses)
}

/// Listens. Port 0 stands for the last port of the node with this socket, which other members may have as a seed.
async fn listen(node: &Node, given: &[Binding], socket: Option<&Socket>) -> Result<Vec<Multiaddr>, Failure> {
    let mut listeners = Vec::new();
    for binding in given {
        let socket = socket.filter(|_| binding.address.socket().is_some_and(|(_, at)| at.port() == 0));
        let last_port = socket.and_then(Socket::last_port);
        let bound = listen_again(node, binding, given, last_port).await?;
        if let Some((socket, port)) = socket.zip(first_port(&bound))
            && last_port != Some(port)
            && let Err(error) = socket.note_port(port)
        {
            warn(format_args!("cannot note the port for the next start: {error}; pass a fixed port to --listen"));
        }
        listeners.extend(bound);
    }
    Ok(listeners)
}

/// Stays connected to the seeds of a plain node.
fn keep(node: &Node, peers: &[Multiaddr], output: Output) -> Result<(), Failure> {
    let (mut events, mut kept) = (node.events(), KeptPeers::remembered(node, output));
    // Nodes often share one list of seeds.
    kept.add(&Vec::from_iter(peers.iter().filter(|address| address.peer_id() != Some(node.peer_id())).cloned()))?;
    tokio::spawn(async move {
        while let Some(event) = events.next().await {
            kept.hear(&event);
        }
    });
    Ok(())
}

fn join(node: &Node, settings: ClusterSettings, announced: &[Multiaddr]) -> Result<Cluster, Failure> {
    let ClusterSettings { name, key, second_key, leave_timeout, start_alone, snapshots, owners, max_members, config } =
        settings;
    signals::extend_grace(leave_timeout);
    let mut options = ClusterOptions::new(&name, key)
        .config(config)
        .version(AGENT)
        .leave_timeout(leave_timeout)
        .own_addrs(announced.to_vec())
        .max_members(max_members)
        .start_alone(start_alone);
    options = owners.into_iter().fold(options, ClusterOptions::owners);
    if let Some(store) = snapshots {
        options = store.add_to(options, node);
    }
    if let Some(key) = second_key {
        options = options.second_key(key);
    }
    Cluster::start(node, options).map_err(Failure::bug)
}

async fn serve_cargo(address: SocketAddr, service: Arc<Service>, output: Output) -> Result<http::Server, Failure> {
    announce_server("cargo", address, cargo_index::serve(address, service).await, output)
}

async fn announce_ready(target: &Target, output: Output) -> Infallible {
    if OptionFuture::from(target.cluster.as_ref().map(Cluster::ready)).await.transpose().is_ok() {
        output.print("READY", json!({ "event": "ready" }));
    }
    pending().await
}

async fn leave_when_stopped(target: &Target, mut servers: Vec<Server>) -> Result<(), Failure> {
    signals::stop_requested().await;
    // Stopping a whole cluster is no failure.
    let left = target.leave().await.map(|loss| loss.into_iter().for_each(warn));
    if let Some(service) = &target.packages {
        // The clients go first, so that they repeat their calls instead of seeing them fail.
        join_all(servers.iter_mut().map(Server::stop)).await;
        service.stop().await?;
    }
    // The socket is held until the ports are closed, so that a successor can wait for it to disappear.
    let stored = shut_down(&target.node).await;
    join_all(servers.iter_mut().map(Server::stop)).await;
    left.and(stored)
}
