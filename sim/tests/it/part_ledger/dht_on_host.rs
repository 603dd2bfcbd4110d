//! The queries and the shutdown of a `Host`.

use std::{collections::BTreeMap, sync::Arc};

use septa_core::{
    Host, Instant, ProtocolId,
    host::{Event, Running},
    multiaddr::Transport,
    node::{self, Intent},
    protocol::identify::Info,
};
use septa_driver::EventLoop;
use septa_mesh::kad::{self, Kademlia, Mode, QueryError, QueryId, Target, Values};
use septa_quic::Quic;
use septa_tls::Tls;

use super::{
    dht::{BUSY_TIME, CALLER, PROTOCOL, Query, SERVERS, VALUE, config, key, outcome},
    ledger::Outcome,
    world::{World, until},
};

enum Step {
    Ask(Query),
    CancelOldest,
    ShutDown,
}

struct Application<'a> {
    world: &'a World<'a>,
    host: Host,
    dht: Running<Kademlia>,
    /// Each with its number in the ledger.
    open: BTreeMap<QueryId, (usize, Query, kad::Outcome)>,
    /// The keys whose puts have succeeded.
    stored: Vec<u8>,
    /// The protocols of the losses that the host has reported.
    reported: Vec<ProtocolId>,
}

/// Returns the keys whose puts have succeeded.
pub(super) async fn run(world: &World<'_>, mode: Mode, start: Instant, queries: Vec<Query>) -> Vec<u8> {
    let (mut host, mut sockets) = listen(world).await;
    let dht = config(mode).run_with_values(&mut host, world.now(), Values::any()).unwrap();
    let server = world.identity(SERVERS[0]).peer_id();
    host.node_mut().add_peer(world.now(), server, &[world.addr(SERVERS[0])], Intent::Persistent).unwrap();

    let steps = queries.into_iter().map(Step::Ask).chain(world.one_in(3).then_some(Step::CancelOldest));
    let mut steps = Vec::from_iter(steps.chain([Step::ShutDown]).map(|step| (start + world.time(BUSY_TIME), step)));
    steps.sort_by_key(|(at, _)| std::cmp::Reverse(*at));

    let mut application =
        Application { world, host, dht, open: BTreeMap::new(), stored: Vec::new(), reported: Vec::new() };
    loop {
        let pause = steps.last().map(|(at, _)| at.saturating_duration_since(world.now()));
        let next_step = async {
            match pause {
                Some(pause) => world.sleep(pause).await,
                None => std::future::pending().await,
            }
        };
        match until(next_step, sockets.next(&mut application.host)).await {
            None => application.take_step(steps.pop().unwrap().1),
            Some(Event::Machine(_)) => application.take_results(),
            Some(Event::Node(node::Event::Undelivered(report))) => application.reported.push(report.protocol.unwrap()),
            Some(Event::ShutDown) => break,
            Some(_) => {}
        }
    }

    let Application { open, stored, reported, .. } = application;
    for (call, ..) in open.into_values() {
        world.ledger().end_call(world.now(), call, Outcome::Failed("it has no result".to_owned()));
        world.ledger().blame("each query ends before the host does", format!("call {call}"));
    }
    world.ledger().end_shutdown(world.now(), CALLER, if reported.is_empty() { Ok(()) } else { Err(reported) });
    stored
}

async fn listen(world: &World<'_>) -> (Host, EventLoop) {
    let runtime = world.runtime(CALLER);
    let builder = Host::builder(world.identity(CALLER), runtime.seed()).provider(runtime.provider());
    let mut host = builder.build(runtime.now()).unwrap();

    let addr = world.socket_addr(CALLER);
    let mut sockets = EventLoop::new(runtime.clone());
    if world.transport == Transport::Quic {
        let tls = Tls::new(Arc::new(world.identity(CALLER)), runtime.provider(), runtime.seed());
        sockets.bind_udp(addr).await.unwrap();
        Quic::new(Arc::new(tls), runtime.seed()).listen(&mut host, addr);
    } else {
        sockets.listen(addr).await.unwrap();
    }
    host.announce(Info { listen_addrs: vec![world.transport.at(addr)], ..Info::default() }).unwrap();
    (host, sockets)
}

impl Application<'_> {
    fn take_step(&mut self, step: Step) {
        let now = self.world.now();
        match step {
            Step::Ask(query) => {
                let call = self.world.ledger().begin_call(CALLER, &PROTOCOL, format!("{query:?} at {now:?}"));
                if self.host.is_shutting_down() {
                    return self.world.ledger().end_call(now, call, Outcome::Refused);
                }
                let id = self.start(now, query).unwrap();
                self.open.insert(id, (call, query, kad::Outcome::default()));
            }
            Step::CancelOldest => {
                if let Some((id, (call, ..))) = self.open.pop_first() {
                    self.host[self.dht].cancel(id);
                    self.world.ledger().end_call(now, call, Outcome::Cancelled);
                }
            }
            Step::ShutDown => {
                let deadline = self.world.deadline();
                self.world.ledger().begin_shutdown(now, CALLER, deadline);
                self.host.shutdown_gracefully(now, deadline);
            }
        }
    }

    fn start(&mut self, now: Instant, query: Query) -> Result<QueryId, QueryError> {
        let machine = &mut self.host[self.dht];
        match query {
            Query::Put(number) => machine.put(now, key(number), VALUE, 1),
            Query::Get => machine.get(now, key(0), None),
            Query::Provide(number) => Ok(machine.provide(now, key(number))?),
            Query::Providers => Ok(machine.find(now, Target::Providers(key(0)), 1)?),
            Query::Closest => Ok(machine.find(now, Target::Closest(key(0)), 20)?),
        }
    }

    fn take_results(&mut self) {
        while let Some(event) = self.host.next_event(self.dht) {
            let id = event.query();
            let Some((.., events)) = self.open.get_mut(&id) else { continue };
            events.handle(event);
            if !events.is_finished() {
                continue;
            }

            let (call, query, events) = self.open.remove(&id).unwrap();
            let machine = &mut self.host[self.dht];
            let result = match query {
                Query::Put(_) => machine.take_put(id).unwrap().map(|_| true),
                Query::Get => machine.take_get(id).unwrap().map(|record| record.is_some_and(|it| it.value == VALUE)),
                Query::Provide(number) => events.provided(machine, &key(number)).map(|_| true),
                Query::Providers | Query::Closest => events.found(machine).map(|found| !found.is_empty()),
            };
            if let (Query::Put(number), Ok(_)) = (query, result) {
                self.stored.push(number);
            }
            self.world.ledger().end_call(self.world.now(), call, outcome(result));
        }
    }
}
