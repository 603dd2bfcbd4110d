//! Clusters on hosts, as an embedder runs them.

use alloc::{string::String, vec::Vec};
use core::{assert_matches, iter::from_fn, time::Duration};

use septa_core::{
    connection,
    group::Key,
    host::Running,
    node,
    protocol::identify::Info,
    testing::{
        hosts::{Net, addr, peer},
        providers,
    },
};

use super::*;
use crate::{
    Event, Problem,
    cache::{Command, Outcome, RequestId},
};

const SECOND: Duration = Duration::from_secs(1);

struct World {
    net: Net,
    clusters: Vec<Running<Cluster>>,
}

impl World {
    /// One host for each key, with this seed.
    fn new(keys: &[u8], seed: usize) -> Self {
        Self::with_options(keys, seed, |options| options)
    }

    fn with_options(keys: &[u8], seed: usize, change: fn(ClusterOptions) -> ClusterOptions) -> Self {
        let mut net =
            Net::new(keys.len(), 1, &node::Config::default(), &connection::Config::default(), &providers()[0]);
        let clusters = Vec::from_iter(net.hosts.iter_mut().enumerate().map(|(index, host)| {
            host.announce(Info { listen_addrs: [addr(index)].into(), ..Info::default() }).unwrap();
            let options = ClusterOptions::new("shop", Key::from_bytes([keys[index]; 32])).seeds([addr(seed)]);
            change(options).leave_timeout(SECOND).run_on(host, net.now, 1_000_000 * SECOND).unwrap()
        }));
        net.wait(15 * SECOND);
        Self { net, clusters }
    }

    fn at(&mut self, host: usize) -> &mut Cluster {
        &mut self.net.hosts[host][self.clusters[host]]
    }

    fn outputs(&mut self, host: usize) -> Vec<Output> {
        from_fn(|| self.net.hosts[host].next_event(self.clusters[host])).collect()
    }

    fn results(&mut self, host: usize) -> Vec<Output> {
        self.outputs(host).into_iter().filter(|output| !matches!(output, Output::Event(_))).collect()
    }

    fn outcome(&mut self, host: usize, request: RequestId) -> Outcome {
        self.net.wait(SECOND);
        match self.results(host).pop() {
            Some(Output::Outcome(id, outcome)) if id == request => outcome,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn hosts_join_share_typed_values_and_leave() {
    let mut world = World::new(&[1, 1], 0);
    assert_eq!([world.results(0), world.results(1)], [[Output::Joined(Ok(()))], [Output::Joined(Ok(()))]]);
    let (now, prices) = (world.net.now, CacheOptions::default().into_bucket("prices").unwrap());
    world.at(0).set_state(now, "limit", &7_u64).unwrap();
    let put = world.at(0).put(now, &prices, "sku", &12_u64).unwrap();
    assert_eq!(world.outcome(0, put), Outcome::Done);
    assert_eq!(world.at(1).get_state("limit"), Ok(Some(7_u64)));
    assert_eq!(world.at(1).get_state::<String>("limit"), Err(crate::Error::OtherType("limit".into())));

    let now = world.net.now;
    let get = world.at(1).get::<u64>(now, &prices, "sku").unwrap();
    assert_eq!(world.outcome(1, get).into_value(), Ok(Some(12_u64)));
    let now = world.net.now;
    world.at(1).leave(now);
    world.net.wait(5 * SECOND);
    assert_eq!(world.results(1), [Output::Left(Ok(()))]);
}

#[test]
fn a_host_that_takes_no_events_stays_a_member_and_gets_every_write() {
    let mut world = World::new(&[1, 1], 0);
    for value in 0..1100_u64 {
        let now = world.net.now;
        world.at(0).set_state(now, "counter", &value).unwrap();
        world.net.wait(SECOND / 100);
    }
    world.net.wait(30 * SECOND);
    assert_eq!(world.at(1).get_state("counter"), Ok(Some(1099_u64)));
    assert_eq!([0, 1].map(|host| world.at(host).instance().members().len()), [2, 2]);
    assert_eq!(world.outputs(1).len(), 1024);
}

#[test]
fn a_wrong_key_is_reported_once_and_fails_the_join() {
    let mut world = World::new(&[1, 2], 0);
    world.net.wait(120 * SECOND);
    let is_refusal =
        |problem: &Problem| matches!(problem, Problem::Refused { peer: refused, .. } if *refused == peer(1));
    let outputs = world.outputs(0).into_iter();
    let told = outputs.filter(|output| matches!(output, Output::Event(Event::Problem(problem)) if is_refusal(problem)));
    assert_eq!((told.count(), world.at(0).problems().iter().any(is_refusal)), (1, true));
    let results = world.results(1);
    let [Output::Joined(Err(problems))] = &results[..] else { panic!("{results:?}") };
    assert!(problems.contains(&Problem::NotAdmitted { addr: addr(0) }), "{problems:?}");
}

#[test]
fn a_join_fails_once_no_seed_has_answered_for_a_minute() {
    let mut world = World::new(&[1], 9);
    world.net.wait(44 * SECOND);
    assert_eq!(world.results(0), []);
    world.net.wait(2 * SECOND);
    let results = world.results(0);
    assert_matches!(&results[..], [Output::Joined(Err(problems))] if problems.len() == 1, "{results:?}");
}

#[test]
fn a_lookup_removes_a_value_that_it_cannot_decode_only_once() {
    let (mut lookup, garbage) = (Lookup::<u64>::default(), Outcome::Value("seven".into()));
    let read = lookup.command(b"key");
    assert_eq!(lookup.handle::<()>(Ok(garbage.clone())), Ok(LookupStep::Request));
    assert_eq!(lookup.command(b"key"), Command::Remove { key: b"key" });
    assert_eq!(lookup.handle::<()>(Ok(Outcome::Done)), Ok(LookupStep::Request));
    assert_eq!(lookup.command(b"key"), read);
    assert_eq!(lookup.handle::<()>(Ok(garbage)), Ok(LookupStep::Load));
}

#[test]
fn hosts_save_their_state_and_share_topics() {
    let (mut world, store) = (World::new(&[1, 1], 0), crate::testing::MemoryStore::default());
    let (now, id) = (world.net.now, world.at(1).instance_mut().subscribe("news").unwrap());
    world.at(0).instance_mut().enable_snapshots(now);
    world.at(0).publish("news", &7_u64).unwrap();
    world.at(0).set_state(now, "limit", &7_u64).unwrap();
    for _ in 0..5 {
        world.net.wait(SECOND);
        if let (Some(Output::Store(call)), now) = (world.results(0).pop(), world.net.now) {
            world.at(0).instance_mut().handle_store(now, store.serve(call));
        }
    }
    assert_eq!((store.objects().len(), world.results(1).pop()), (1, Some(Output::Topic(id))));
    let event = world.at(1).instance_mut().poll_topic(id);
    assert_matches!(event, Some(crate::TopicEvent::Message(it)) if it.from == peer(0) && it.value() == Some(7_u64));
}

#[test]
fn hosts_of_a_large_cluster_dial_on_demand_and_close_idle_connections() {
    // With one owner there are no partners.
    let mut world = World::with_options(&[1; 66], 0, |options| options.max_members(100).owners(1));
    world.net.wait(30 * SECOND);
    let links = |world: &mut World| world.at(5).instance().stats().members.linked;
    let (kept, now, prices) =
        (links(&mut world), world.net.now, CacheOptions::default().into_bucket("prices").unwrap());
    let clear = world.at(5).request(now, &prices, Command::Clear).unwrap();
    assert_eq!((world.outcome(5, clear), links(&mut world)), (Outcome::Done, 65));
    world.net.wait(75 * SECOND);
    assert!(kept <= 9 && links(&mut world) <= 9, "{kept}, {}", links(&mut world));
    assert_eq!(world.at(5).instance().members().len(), 66);
}
