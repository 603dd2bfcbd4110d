//! Topics and channels of a node whose next process starts while the old one still runs.

mod backlog;

use std::{
    assert_matches,
    collections::BTreeSet,
    iter,
    ops::Range,
    sync::{Arc, mpsc},
    time::Duration,
};

use futures_util::FutureExt;
use septa_contract::{Embedded, world::ECHO};
use septa_core::{
    Multiaddr,
    host::{self, Running},
    multiaddr::Transport::{self, Quic, Tcp},
    testing::{
        identity,
        machines::{Messages, PROBE, Probe},
    },
};
use septa_driver::{
    Node, Runtime, Stream,
    channel::Received,
    mesh::{Mesh, Topic},
    node::{Component, Event, EventFilter, EventKind, Intent, Subscription},
};
use septa_mesh::topics;
use septa_sim::{FastCrypto, LinkOptions, Simulation};

const SECOND: Duration = Duration::from_secs(1);
const PORT: u16 = 4001;
const NEWS: &str = "news";
/// The order of the peer IDs decides which end resolves a duplicate.
const KEYS: [(u8, u8); 2] = [(1, 2), (2, 1)];
/// At two a second, they outlast several redials.
const MESSAGES: Range<u8> = 0..60;

#[derive(Clone, Copy, Debug)]
enum Scheduler {
    Async,
    Host,
}

/// A subscriber that accepts sessions, and never ends one.
enum Process {
    Async { node: Node, news: Topic, reports: Box<Subscription>, sessions: Vec<Stream> },
    Host { embedded: Embedded, mesh: Running<topics::Mesh> },
}

struct World {
    simulation: Simulation,
    scheduler: Scheduler,
    transport: Transport,
    machines: Vec<Arc<dyn Runtime>>,
}

impl World {
    fn new(scheduler: Scheduler, transport: Transport) -> Self {
        let simulation = Simulation::new(1);
        simulation.set_link(LinkOptions { latency: Duration::from_millis(20), ..LinkOptions::default() });
        simulation.set_provider(Arc::new(FastCrypto));
        Self { simulation, scheduler, transport, machines: Vec::new() }
    }

    fn all() -> impl Iterator<Item = Self> {
        let kinds = [(Scheduler::Async, Tcp), (Scheduler::Async, Quic), (Scheduler::Host, Tcp)];
        kinds.into_iter().map(|(scheduler, transport)| Self::new(scheduler, transport))
    }

    /// Starts a process on a new machine, and returns its address.
    fn start(&mut self, key: u8) -> (Process, Multiaddr) {
        let number = self.machines.len() as u32 + 1;
        let runtime = self.simulation.host(&format!("machine {number}"));
        self.machines.push(runtime.clone());

        let address = self.transport.at((self.simulation.ip(number), PORT).into());
        let process = self.start_on(runtime, key, &address);
        (process, address.with_peer(identity(key).peer_id()).unwrap())
    }

    fn start_on(&self, runtime: Arc<dyn Runtime>, key: u8, address: &Multiaddr) -> Process {
        if let Scheduler::Host = self.scheduler {
            let embedded = self.run(Embedded::start(runtime.clone(), identity(key), PORT));
            let mesh = embedded.with(|host, now, _| {
                host.serve(now, &[ECHO].into_iter().collect());
                let builder = topics::Mesh::builder().exchange(false);
                let mesh = builder.run_on(host, now, runtime.unix_time(), Arc::new(identity(key))).unwrap();
                host[mesh].subscribe(now, NEWS).unwrap();
                mesh
            });
            return Process::Host { embedded, mesh };
        }

        let node = Node::builder(identity(key)).build(runtime).unwrap();
        let news = Mesh::builder(&node).exchange(false).build().unwrap().subscribe(NEWS).unwrap();
        let filter =
            EventFilter::new().kind(EventKind::Undelivered).kind(EventKind::Failing).kind(EventKind::Recovered);
        let reports = node.subscribe(filter).into();
        let mut incoming = node.accept(ECHO).unwrap();
        self.simulation.spawn("sessions", async move {
            let mut sessions = Vec::new();
            while let Some(session) = incoming.next().await {
                sessions.push(session);
            }
        });
        self.run(node.bind(address)).unwrap();
        Process::Async { node, news, reports, sessions: Vec::new() }
    }

    /// Starts a process that keeps the server. A session holds its connection open after another has replaced it.
    fn start_client(&mut self, key: u8, server: &Multiaddr, has_session: bool) -> Process {
        let (mut client, _) = self.start(key);
        self.keep(&client, server);
        if has_session {
            self.open_session(&mut client, server);
        }
        client
    }

    fn keep(&self, process: &Process, address: &Multiaddr) {
        let peer = address.peer_id().unwrap();
        let addrs = [address.clone()];
        match process {
            Process::Async { node, .. } => node.add_peer(peer, &addrs, Intent::Persistent).unwrap(),
            Process::Host { embedded, .. } => {
                embedded.with(|host, now, _| host.node_mut().add_peer(now, peer, &addrs, Intent::Persistent)).unwrap();
            }
        }
        self.wait(SECOND / 4);
    }

    fn open_session(&self, process: &mut Process, to: &Multiaddr) {
        match process {
            Process::Async { node, sessions, .. } => sessions.push(self.run(node.open(to, ECHO)).unwrap()),
            Process::Host { embedded, .. } => {
                embedded.with(|host, now, _| host.open(now, &to.peer_id().unwrap(), &[ECHO])).unwrap();
            }
        }
    }

    /// Gives a process work that outlasts the test, and returns the peer for which it works.
    fn employ(&mut self, process: &mut Process) -> Process {
        let (customer, address) = self.start(9);
        self.keep(process, &address);
        self.open_session(process, &address);
        customer
    }

    /// Returns the number of subscribers.
    fn publish(&self, process: &Process, number: u8) -> usize {
        self.try_publish(process, vec![number]).unwrap()
    }

    /// A host refuses a message if its queues are full.
    fn try_publish(&self, process: &Process, message: Vec<u8>) -> Option<usize> {
        match process {
            Process::Async { news, .. } => self.run(news.publish(message)).ok(),
            Process::Host { embedded, mesh } => {
                embedded.with(|host, now, _| host[*mesh].publish(now, NEWS, &message)).ok()
            }
        }
    }

    /// Checks that each process gets all messages of the other, from now on.
    #[track_caller]
    fn assert_exchange(&self, pair: [&Process; 2], case: &str) {
        let mut received = [BTreeSet::new(), BTreeSet::new()];
        for number in MESSAGES {
            for process in pair {
                self.publish(process, number);
            }
            self.wait(SECOND / 2);
            for (numbers, process) in received.iter_mut().zip(pair) {
                numbers.extend(process.take_news());
            }
        }
        let counts = received.map(|numbers| numbers.len());
        assert_eq!(counts, [MESSAGES.len(); 2], "{:?} over {}, {case}", self.scheduler, self.transport);
    }

    fn run<T>(&self, future: impl Future<Output = T>) -> T {
        self.simulation.block_on(future).unwrap()
    }

    fn wait(&self, time: Duration) {
        self.simulation.run_for(time).unwrap();
    }
}

impl Process {
    fn node(&self) -> &Node {
        let Self::Async { node, .. } = self else { panic!("a host") };
        node
    }

    fn begin_shutdown(&self, deadline: Duration) {
        match self {
            Self::Async { node, .. } => node.begin_shutdown(deadline),
            Self::Host { embedded, .. } => embedded.with(|host, now, _| host.shutdown_gracefully(now, deadline)),
        }
    }

    fn take_news(&self) -> Vec<u8> {
        let next = || match self {
            Self::Async { news, .. } => news.try_recv().unwrap_or_else(end_of_news),
            Self::Host { embedded, mesh } => embedded.with(|host, _, _| {
                while host.next_event(*mesh).is_some() {}
                host[*mesh].try_next(NEWS).unwrap_or_else(end_of_news)
            }),
        };
        iter::from_fn(next).map(|message| message.data[0]).collect()
    }

    /// The kinds of the new reports of losses, and of connections that fail or recover.
    fn take_reports(&mut self) -> Vec<EventKind> {
        let kind = |event: Event| match event {
            Event::Undelivered(_)
            | Event::Failing { component: Component::Connection(_), .. }
            | Event::Recovered { component: Component::Connection(_) } => Some(event.kind()),
            _ => None,
        };
        match self {
            Self::Async { reports, .. } => iter::from_fn(|| reports.try_next()).filter_map(kind).collect(),
            Self::Host { embedded, .. } => {
                let of_node = |event| if let host::Event::Node(event) = event { kind(event) } else { None };
                embedded.with(|_, _, events| events.drain(..).filter_map(of_node).collect())
            }
        }
    }
}

fn end_of_news(error: topics::RecvError) -> Option<topics::Message> {
    assert_eq!(error, topics::RecvError::Closed);
    None
}

/// Starts a client twice. With an `overlap`, the next process runs for so long before the old one begins to drain.
fn deploy_client(overlap: Option<Duration>) {
    for (server_key, client_key) in KEYS {
        for has_session in [[false, false], [false, true], [true, true]] {
            for mut world in World::all() {
                let (server, address) = world.start(server_key);
                let mut old = world.start_client(client_key, &address, has_session[0]);
                let _customer = world.employ(&mut old);
                world.wait(5 * SECOND);

                if overlap.is_none() {
                    old.begin_shutdown(600 * SECOND);
                }
                let new = world.start_client(client_key, &address, has_session[1]);
                if let Some(overlap) = overlap {
                    world.wait(overlap);
                    old.begin_shutdown(600 * SECOND);
                }

                // A displaced connection without a session has to end before its process dials again.
                world.wait(if has_session[1] { 2 * SECOND } else { 30 * SECOND });
                world.assert_exchange([&server, &new], &format!("server {server_key}, sessions {has_session:?}"));
            }
        }
    }
}

#[test]
fn the_next_process_of_a_client_keeps_its_topic_while_the_old_one_drains() {
    deploy_client(None);
}

#[test]
fn the_next_process_of_a_client_gets_its_topic_back_when_the_old_one_begins_to_drain() {
    for overlap in [SECOND, 30 * SECOND] {
        deploy_client(Some(overlap));
    }
}

#[test]
fn a_subscriber_moves_to_the_next_process_of_its_server_without_a_call() {
    for (server_key, client_key) in KEYS {
        for scheduler in [Scheduler::Async, Scheduler::Host] {
            let mut world = World::new(scheduler, Tcp);
            let (mut old, address) = world.start(server_key);
            let _customer = world.employ(&mut old);
            let client = world.start_client(client_key, &address, false);
            world.wait(5 * SECOND);

            // Without a successor, the client stays.
            old.begin_shutdown(600 * SECOND);
            world.assert_exchange([&old, &client], "before the next process");

            let runtime = world.machines[0].clone();
            let new = world.start_on(runtime, server_key, &Tcp.at(address.socket_addr().unwrap()));
            world.wait(60 * SECOND);
            world.assert_exchange([&new, &client], "after it");
        }
    }
}

#[test]
fn a_mesh_moves_to_the_next_process_of_its_bootstrap_peer() {
    let mut world = World::new(Scheduler::Async, Tcp);
    let (mut old, address) = world.start(1);
    let _customer = world.employ(&mut old);
    let client = Node::builder(identity(2)).build(world.simulation.host("client")).unwrap();
    let mesh = Mesh::builder(&client).exchange(false).bootstrap([address.clone()]).build().unwrap();
    let news = mesh.subscribe(NEWS).unwrap();
    world.run(news.wait_for_peers(1)).unwrap();

    old.begin_shutdown(600 * SECOND);
    world.wait(SECOND);
    let new = world.start_on(world.machines[0].clone(), 1, &Tcp.at(address.socket_addr().unwrap()));
    world.wait(3 * SECOND);
    assert_eq!(world.publish(&new, 7), 1);
    assert_eq!(world.run(news.recv()).unwrap().data[..], [7]);
}

#[test]
fn a_displaced_process_learns_that_its_messages_are_lost_and_returns_when_the_other_one_ends() {
    for (server_key, client_key) in KEYS {
        for mut world in World::all() {
            let (server, address) = world.start(server_key);
            let mut first = world.start_client(client_key, &address, true);
            world.wait(5 * SECOND);
            let second = world.start_client(client_key, &address, false);

            assert_eq!(world.publish(&first, 0), 1);
            world.wait(SECOND);
            assert_eq!(first.take_reports(), [EventKind::Failing, EventKind::Undelivered]);
            for number in 1..20 {
                assert_eq!(world.publish(&first, number), 0);
                world.wait(SECOND);
            }
            world.wait(10 * SECOND);
            assert!(server.take_news().is_empty());

            second.begin_shutdown(SECOND);
            world.wait(SECOND);
            assert_eq!(first.take_reports(), [EventKind::Recovered]);
            world.assert_exchange([&server, &first], &format!("server {server_key}"));
        }
    }
}

#[test]
fn the_shutdown_of_a_displaced_process_fails_if_its_last_message_is_lost() {
    for transport in [Tcp, Quic] {
        let mut world = World::new(Scheduler::Async, transport);
        let (server, address) = world.start(1);
        let old = world.start_client(2, &address, false);
        world.wait(5 * SECOND);
        let _new = world.start_client(2, &address, false);

        assert_eq!(world.publish(&old, 0), 1);
        let result = world.run(old.node().shutdown_gracefully(30 * SECOND));
        assert_eq!((server.take_news(), result.is_err()), (vec![], true));
    }
}

#[test]
fn a_draining_process_that_dials_again_reports_the_messages_that_its_peer_does_not_read() {
    const JOB: Duration = Duration::from_millis(2500);
    for (server_key, client_key) in KEYS {
        for (transport, deadline) in [(Tcp, 3 * SECOND), (Tcp, 30 * SECOND), (Quic, 30 * SECOND)] {
            let mut world = World::new(Scheduler::Async, transport);
            let (server, address) = world.start(server_key);
            let _at_server = server.node().run(Probe::<Messages>::default()).unwrap();
            let _new = world.start_client(client_key, &address, true);

            let (old, old_address) = world.start(client_key);
            let at_old = old.node().run(Probe::<Messages>::default()).unwrap();
            let runtime = old.node().runtime().clone();
            old.node().serve("/job/1", move |_, stream| runtime.sleep(JOB).map(|()| drop(stream)).map(Ok)).unwrap();
            let (customer, _) = world.start(9);
            let _job = world.run(customer.node().open(&old_address, "/job/1")).unwrap();

            let node = old.node().clone();
            let (sender, result) = mpsc::channel();
            world.simulation.spawn("shutdown", async move {
                let result = node.shutdown_gracefully(deadline).await;
                sender.send(result).unwrap();
            });
            world.wait(2 * SECOND);
            world.keep(&old, &address);

            at_old.with(|probe, _| probe.form.broadcast("last words"));
            world.wait(deadline);
            let error = result.try_recv().unwrap().unwrap_err();
            assert!(error.to_string().contains(PROBE.as_str()), "{error}");
        }
    }
}

#[test]
fn a_channel_leads_to_the_next_process_and_still_takes_the_messages_of_the_old_one() {
    for (server_key, client_key) in KEYS {
        let mut world = World::new(Scheduler::Async, Tcp);
        let (server, address) = world.start(server_key);
        let mut old = world.start_client(client_key, &address, false);
        let _customer = world.employ(&mut old);
        let new = world.start_client(client_key, &address, true);
        let [at_server, at_old, at_new] = [&server, &old, &new].map(|it| it.node().channel("orders").unwrap());
        world.wait(30 * SECOND);
        old.begin_shutdown(600 * SECOND);
        world.wait(2 * SECOND);

        for number in MESSAGES {
            at_server.try_send(new.node().peer_id(), vec![number]).unwrap();
            at_old.try_send(server.node().peer_id(), vec![number]).unwrap();
            world.wait(SECOND / 2);
            for channel in [&at_server, &at_new] {
                let received = channel.recv().now_or_never().flatten();
                assert_matches!(&received, Some(Received::Message { body, .. }) if body[0] == number);
            }
        }
    }
}
