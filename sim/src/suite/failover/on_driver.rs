//! A node of the scenario on the driver.

use std::sync::Arc;

use septa_core::{
    multiaddr::Transport::{Quic, Tcp},
    node::Intent,
    requests::RequestOptions,
};
use septa_driver::{Channel, Node, node::Subscription, requests::Requests, runtime::Runtime};

use super::{
    role::Role,
    world::{Command, EXCHANGE, Fallible, LISTEN, NAME, REQUEST_TIMEOUT, TICK, World},
};
use crate::{Boot, Journal};

pub(super) async fn run(world: &Arc<World>, role: Role, Boot { runtime, journal, .. }: Boot) -> Fallible<()> {
    let mut builder = Node::builder(role.identity()).connection_config(world.connection_config(role));
    let nat = world.nat_config(role)?;
    if let Some(relays) = nat.relays {
        builder = builder.relays(relays);
    }
    if let Some(config) = nat.serve_relay {
        builder = builder.serve_relay(config);
    }

    let node = builder.build(runtime.clone())?;
    let channel = node.channel(NAME)?;
    let requests = node.requests(NAME, RequestOptions::default())?;
    let exchanges = node.exchanges(EXCHANGE, RequestOptions::default())?;
    runtime.spawn("events", Box::pin(watch(world.clone(), role, journal, node.events())));
    runtime.spawn("receiver", Box::pin(receive(world.clone(), role, runtime.clone(), channel.clone())));
    runtime.spawn("requests", Box::pin(respond(requests.clone())));
    runtime.spawn("exchanges", Box::pin(respond(exchanges.clone())));

    node.bind(&Tcp.at(LISTEN)).await?;
    node.bind(&Quic.at(LISTEN)).await?;
    for (peer, addr) in world.callees(role)? {
        node.add_peer(peer, &[addr], Intent::Persistent)?;
    }

    let spawn_request = |requests: &Requests, to| {
        runtime.spawn("request", Box::pin(request(world.clone(), role, runtime.clone(), requests.clone(), to)));
    };
    loop {
        for command in world.take_commands(role) {
            match command {
                Command::Send(to, len) => world.send(role, to, len, |peer, body| channel.try_send(peer, body).is_ok()),
                Command::Request(to) => spawn_request(&requests, to),
                Command::Exchange(to) => spawn_request(&exchanges, to),
            }
        }
        runtime.sleep(TICK).await;
    }
}

async fn watch(world: Arc<World>, role: Role, journal: Journal, mut events: Subscription) {
    while let Some(event) = events.next().await {
        world.handle_event(&journal, role, &event);
    }
}

async fn receive(world: Arc<World>, role: Role, runtime: Arc<dyn Runtime>, channel: Channel) {
    while let Some(received) = channel.recv().await {
        world.handle_received(runtime.now(), role, received);
    }
}

async fn request(world: Arc<World>, role: Role, runtime: Arc<dyn Runtime>, requests: Requests, to: Role) {
    let result = requests.request(world.peer(to), "ping", REQUEST_TIMEOUT).await;
    world.handle_response(runtime.now(), to, role, result);
}

async fn respond(requests: Requests) {
    while let Some(request) = requests.next().await {
        // The caller notices a failure.
        let _ = request.respond("pong");
    }
}
