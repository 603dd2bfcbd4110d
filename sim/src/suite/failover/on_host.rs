//! A node of the scenario on a `Host`.

use std::{collections::BTreeMap, sync::Arc};

use septa_core::{
    Host, Instant,
    channel::{Channel, ChannelOptions},
    host::{Event, Running},
    multiaddr::Transport,
    node::{self, Intent, Node},
    noise::Credentials,
    protocol::identify::Info,
    requests::{self, OutboundId, RequestOptions, Requests},
};
use septa_driver::{EventLoop, runtime::Runtime};
use septa_nat::Nat;
use septa_quic::Quic;
use septa_tls::Tls;

use super::{
    role::Role,
    world::{Command, EXCHANGE, Fallible, LISTEN, NAME, REQUEST_TIMEOUT, TICK, World},
};
use crate::Boot;

pub(super) async fn run(world: &World, role: Role, Boot { runtime, journal, .. }: Boot) -> Fallible<()> {
    let mut sockets = EventLoop::new(runtime.clone());
    sockets.listen(LISTEN).await?;
    sockets.bind_udp(LISTEN).await?;

    let now = runtime.now();
    let local = world.peer(role);
    let mut host = create(world, role, &*runtime)?;
    let channel = host.run(now, Channel::named(local, NAME, ChannelOptions::default())?)?;
    let calls = |machine| Calls { world, role, machine, callees: BTreeMap::new() };
    let mut requests = calls(host.run(now, Requests::named(local, NAME, RequestOptions::default())?)?);
    let mut exchanges = calls(host.run(now, Requests::exchanges(local, EXCHANGE, RequestOptions::default())?)?);

    loop {
        let now = runtime.now();
        for command in world.take_commands(role) {
            match command {
                Command::Send(to, len) => {
                    world.send(role, to, len, |peer, body| host[channel].try_send(peer, body).is_ok());
                }
                Command::Request(to) => requests.request(&mut host, now, to),
                Command::Exchange(to) => exchanges.request(&mut host, now, to),
            }
        }

        let until_tick = || now.saturating_add(TICK).saturating_duration_since(runtime.now());
        while let Ok(event) = runtime.timeout(until_tick(), sockets.next(&mut host)).await {
            if let Event::Node(event) = event {
                world.handle_event(&journal, role, &event);
            }
            while host.next_event(channel).is_some() {}
            while let Some(received) = host[channel].recv() {
                world.handle_received(runtime.now(), role, received);
            }
            requests.poll(&mut host, runtime.now());
            exchanges.poll(&mut host, runtime.now());
        }
    }
}

fn create(world: &World, role: Role, runtime: &dyn Runtime) -> Fallible<Host> {
    let now = runtime.now();
    let identity = Arc::new(role.identity());
    let listen_addrs = vec![Transport::Tcp.at(LISTEN), Transport::Quic.at(LISTEN)];
    let mut node = Node::new(node::Config::default(), world.peer(role), now, runtime.seed())?;
    node.set_listeners(&listen_addrs);

    let tls = Tls::new(identity.clone(), runtime.provider(), runtime.seed());
    let tls = Arc::new(tls.aes_instructions(runtime.has_aes_instructions()));
    let credentials = Credentials::new(&identity, runtime.provider(), runtime.seed()).with_tls(tls.clone());
    let mut host = Host::new(node, world.connection_config(role), Arc::new(credentials), now, runtime.seed())?;
    Quic::new(tls, runtime.seed()).listen(&mut host, LISTEN);
    host.announce(Info { listen_addrs, ..Info::default() })?;
    host.share_ports();

    let nat = Nat::new(world.nat_config(role)?, world.peer(role), runtime.seed(), now, runtime.unix_time())?;
    nat.run_on(&mut host, now)?;
    for (peer, addr) in world.callees(role)? {
        host.node_mut().add_peer(now, peer, &[addr], Intent::Persistent)?;
    }
    Ok(host)
}

/// A machine of requests, with the callee of each pending one.
struct Calls<'w> {
    world: &'w World,
    role: Role,
    machine: Running<Requests>,
    callees: BTreeMap<OutboundId, Role>,
}

impl Calls<'_> {
    fn request(&mut self, host: &mut Host, now: Instant, to: Role) {
        match host[self.machine].request(now, self.world.peer(to), "ping", REQUEST_TIMEOUT) {
            Ok(id) => _ = self.callees.insert(id, to),
            Err(error) => self.world.handle_response(now, to, self.role, Err(error)),
        }
    }

    fn poll(&mut self, host: &mut Host, now: Instant) {
        while let Some(event) = host.next_event(self.machine) {
            if let requests::Event::Response { id, result } = event
                && let Some(callee) = self.callees.remove(&id)
            {
                self.world.handle_response(now, callee, self.role, result);
            }
        }

        while let Some(request) = host[self.machine].next_request() {
            // The caller notices a failure.
            let _ = host[self.machine].respond(request.id, "pong");
        }
    }
}
