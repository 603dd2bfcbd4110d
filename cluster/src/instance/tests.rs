//! Instances behind gates on real hosts, with the default limits of a node.

use alloc::{format, string::ToString, sync::Arc, vec::Vec};
use core::{iter::from_fn, time::Duration};

use septa_core::{
    Host, Instant, Seed, connection,
    group::{Gate, Group, Key, Refusal},
    machine::{Carrier, Protocol},
    node::{self, Node},
    noise::Credentials,
    protocol::identify::Info,
    testing::{
        hosts::{Net, addr, peer},
        identity, providers,
    },
};

use super::MAX_EVENTS;
use crate::{Config, Event, Instance, MAX_MEMBERS, Problem, state};

const SECOND: Duration = Duration::from_secs(1);

fn group(name: &str, keys: [u8; 2]) -> Group {
    let [first, second] = keys.map(|key| Key::from_bytes([key; 32]));
    Group::new(name, first).with_second_key(second)
}

struct World {
    net: Net,
    carriers: Vec<Carrier<Gate<Instance>>>,
    seed: Seed,
    // The settings of the next instance.
    group: Group,
    epoch: Duration,
}

impl World {
    fn new() -> Self {
        let net = Net::new(0, 0, &node::Config::default(), &connection::Config::default(), &providers()[0]);
        let (seed, epoch) = (Seed::from_bytes([1; 32]), 1_000_000 * SECOND);
        Self { net, carriers: Vec::new(), seed, group: group("shop", [1, 1]), epoch }
    }

    fn of(size: usize) -> Self {
        let mut world = Self::new();
        (0..size).for_each(|id| world.start(id, &[0]));
        world.run(3);
        world.assert_cluster(0..size);
        world
    }

    /// Starts the next host, with the identity `id`.
    fn start(&mut self, id: usize, seeds: &[usize]) {
        let (now, host) = (self.net.now, self.carriers.len());
        let mut seed = || self.seed.child("host");
        let seeds = seeds.iter().copied().map(addr).collect();
        let config = Config { seeds, zone: format!("zone {id}"), version: format!("1.{id}"), ..Config::default() };
        let wall = self.epoch + Duration::from_nanos(now.as_nanos());
        let instance = Instance::new(self.group.name(), peer(id), config, seed(), now, wall).unwrap();
        let gate = Gate::new(instance, Some(self.group.clone())).unwrap();
        let node = Node::new(node::Config::default(), peer(id), now, seed()).unwrap();
        let credentials = Arc::new(Credentials::new(&identity(id as u8 + 1), providers().pop().unwrap(), seed()));
        let config = connection::Config { protocols: gate.served().iter().cloned().collect(), ..Default::default() };
        self.net.hosts.push(Host::new(node, config, credentials, now, seed()).unwrap());
        self.net.hosts[host].announce(Info { listen_addrs: [addr(host)].into(), ..Info::default() }).unwrap();
        self.net.events.push(Vec::new());
        self.carriers.push(Carrier::new(gate));
    }

    fn run(&mut self, seconds: u32) {
        // The net does not know the carriers' deadlines.
        for _ in 0..seconds * 10 {
            self.net.run(SECOND / 10, |net| {
                for (host, carrier) in self.carriers.iter_mut().enumerate() {
                    net.events[host].drain(..).for_each(|event| drop(carrier.handle(event)));
                    while carrier.drive(net.now, &mut net.hosts[host]) {}
                }
                false
            });
        }
    }

    fn at(&mut self, host: usize) -> &mut Instance {
        self.carriers[host].machine_mut().inner_mut()
    }

    fn leave(&mut self, host: usize) {
        let now = self.net.now;
        self.at(host).leave(now);
        assert!(!self.at(host).is_ready());
        self.run(1);
        assert!(self.at(host).has_left());
    }

    /// Takes the events of a host, and returns those about problems as text.
    fn words(&mut self, host: usize) -> Vec<alloc::string::String> {
        let words = from_fn(|| self.carriers[host].poll_event()).filter_map(|event| match event {
            septa_core::group::Event::Inner(event @ (Event::Problem(_) | Event::Resolved(_))) => {
                Some(event.to_string())
            }
            _ => None,
        });
        words.collect()
    }

    #[track_caller]
    fn assert_cluster(&mut self, hosts: impl IntoIterator<Item = usize>) {
        let hosts = Vec::from_iter(hosts);
        let view = crate::View::new(hosts.iter().map(|host| self.at(*host).local().clone()));
        for &host in &hosts {
            let instance = self.at(host);
            assert_eq!((instance.is_ready(), instance.stats().members.linked), (true, hosts.len() - 1), "host {host}");
            assert_eq!(*instance.view(), view, "host {host}");
        }
    }
}

#[test]
fn one_instance_is_a_cluster_without_seeds_or_with_its_own_address() {
    for seeds in [&[][..], &[0]] {
        let mut world = World::new();
        world.start(0, seeds);
        world.run(3);
        world.assert_cluster([0]);
        world.run(30);
        assert_eq!(world.words(0), [""; 0]);
        world.leave(0);
    }
}

#[test]
fn a_seed_that_starts_late_is_awaited_reported_once_and_found() {
    let mut world = World::new();
    world.start(0, &[0, 1]);
    world.run(9);
    assert!(!world.at(0).is_ready());
    world.run(300);
    world.assert_cluster([0]);
    world.start(1, &[]);
    world.run(5);
    world.assert_cluster([0, 1]);
    let [begun, ended] = world.words(0).try_into().unwrap();
    assert!(begun.ends_with("/ip4/10.0.0.2/tcp/4001: the other end refused"), "{begun}");
    assert_eq!(ended, format!("resolved: {begun}"));
}

#[test]
fn the_largest_cluster_starts_at_once_within_the_limits_of_its_nodes() {
    let world = World::of(MAX_MEMBERS);
    for host in &world.net.hosts {
        assert_eq!(host.node().stats().counters.connections_opened, MAX_MEMBERS as u64 - 1);
    }
}

#[test]
fn zone_version_and_metadata_reach_the_others() {
    let mut world = World::of(3);
    let now = world.net.now;
    world.at(1).set_meta(now, [("role".into(), "web".into())].into()).unwrap();
    world.at(1).set_meta(now, [("role".into(), "x".repeat(3000))].into()).unwrap_err();
    world.run(1);
    let member = world.at(2).view().get(&peer(1)).unwrap();
    assert_eq!([&member.zone, &member.version, &member.meta["role"]], ["zone 1", "1.1", "web"]);
}

#[test]
fn two_rolling_updates_change_the_key_and_keep_the_state() {
    let mut world = World::of(3);
    for new in 3..9 {
        world.group = group("shop", if new < 6 { [1, 2] } else { [2, 2] });
        world.start(new, &[new - 1]);
        world.run(1);
        let (old, now) = (new - 3, world.net.now);
        world.at(old).set_state(now, &format!("last words of {old}"), b"").unwrap();
        world.leave(old);
        assert_eq!(world.at(old).set_state(now, "too late", b""), Err(state::Error::Left));
        world.assert_cluster(old + 1..=new);
    }
    assert_eq!(world.at(8).state().iter().count(), 6);
}

#[test]
fn an_instance_with_a_wrong_key_or_name_is_told_and_never_ready() {
    for (name, key, refusal) in [("shop", 2, Refusal::WrongKey), ("blog", 1, Refusal::OtherGroup)] {
        let mut world = World::of(2);
        world.group = group(name, [key; 2]);
        world.start(2, &[0]);
        world.run(60);
        world.assert_cluster([0, 1]);
        assert!(world.carriers[2].machine().refused().eq([(peer(0), refusal)]));
        assert_eq!(world.at(2).problems(), [Problem::NotAdmitted { addr: addr(0) }]);
        assert!(!world.at(2).is_ready());
    }
}

#[test]
fn of_two_instances_with_one_identity_the_later_is_told_and_stays_out() {
    for (id, seed) in (0..9).map(|case| (case / 3, case % 3)) {
        let mut world = World::of(3);
        world.start(id, &[seed]);
        world.run(30);
        world.assert_cluster(0..3);
        let (view, problems) = (world.at(0).view().clone(), world.at(3).problems());
        match &problems[..] {
            [Problem::SeedSharesIdentity { .. }] => assert_eq!(id, seed),
            [Problem::IdentityTaken] => {
                for host in [id, seed] {
                    assert_eq!(world.at(host).problems(), [Problem::DuplicateIdentity { peer: peer(id) }]);
                }
            }
            // The seed's node has kept its connection to the first instance.
            [Problem::NotAdmitted { .. }] => assert!(peer(seed) > peer(id)),
            _ => panic!("identity {id}, seed {seed}: {problems:?}"),
        }
        assert!(problems[0].to_string().contains("identity file") && !world.at(3).is_ready());
        world.leave(3);
        world.run(60);
        assert_eq!((world.at(0).problems(), world.at(0).view()), (Vec::new(), &view));
    }
}

#[test]
fn a_restart_at_another_address_is_no_twin_even_if_the_clock_went_back() {
    for back in [0, 30] {
        let mut world = World::of(3);
        world.net.hosts[2].shutdown_gracefully(world.net.now, 10 * SECOND);
        world.epoch -= back * SECOND;
        world.start(2, &[0]);
        world.run(4);
        world.assert_cluster([0, 1, 3]);
        assert_eq!([0, 1, 3].map(|host| world.words(host).len()), [0; 3]);
    }
}

#[test]
fn a_denied_dial_proves_life() {
    let mut world = World::of(2);
    world.net.hosts[1].node_mut().ban(world.net.now, node::BanSubject::Peer(peer(0)), None).unwrap();
    world.run(60);
    assert_eq!(world.at(0).stats().members.lost, 0);
    assert_eq!(world.at(0).problems(), [Problem::MemberUnreachable { peer: peer(1) }]);
}

#[test]
fn a_member_that_only_others_hear_does_not_hold_up_a_join_or_a_leave_for_ever() {
    let mut world = World::of(2);
    world.start(2, &[0]);
    world.net.hosts[2].node_mut().ban(world.net.now, node::BanSubject::Peer(peer(1)), None).unwrap();
    world.run(25);
    assert!(world.at(2).is_ready() && world.at(2).members().len() == 3);
    let now = world.net.now;
    world.at(2).leave(now);
    world.run(5);
    assert!(!world.at(2).has_left());
    world.run(8);
    world.assert_cluster([0, 1]);
}

#[test]
fn a_member_learns_that_the_others_cannot_dial_it_and_when_they_can() {
    let mut world = World::of(1);
    world.start(1, &[0]);
    let announce = |world: &mut World, host| {
        world.net.hosts[1].announce(Info { listen_addrs: [addr(host)].into(), ..Info::default() }).unwrap();
        world.run(12);
        world.assert_cluster([0, 1]);
        [0, 1].map(|host| world.at(host).problems())
    };
    assert_eq!(announce(&mut world, 7), [Vec::new(), [Problem::Undialable { peer: peer(0) }].into()]);
    assert_eq!(announce(&mut world, 1), [[], []]);
}

#[test]
fn unpolled_events_are_bounded() {
    let mut world = World::of(1);
    for count in 0..=MAX_EVENTS {
        world.at(0).set_meta(Instant::EPOCH, [("count".into(), count.to_string())].into()).unwrap();
    }
    assert_eq!(from_fn(|| world.at(0).poll_event()).count(), MAX_EVENTS);
}
