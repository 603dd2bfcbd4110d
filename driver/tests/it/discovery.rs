//! Nodes that find each other by bootstrap and peer exchange.

use std::{collections::BTreeSet, time::Duration};

use septa_core::{Multiaddr, connection::DenyReason};
use septa_driver::{
    Node,
    mesh::{Group, Key, Mesh, MeshBuilder, bootstrap},
    node::{Component, DialFailure, Event, EventFilter, EventKind, Scope, Subscription},
};

use crate::{
    node::{LONG, Nodes},
    world::{Conditions, calm, conditions},
};

const SECOND: Duration = Duration::from_secs(1);

fn listening(conditions: Conditions, count: u8) -> Nodes {
    let world = Nodes::new(conditions, count);
    for node in &world.nodes {
        world.run(node.bind("/ip4/0.0.0.0/tcp/4001")).unwrap();
    }
    world
}

fn join(node: &Node, addrs: &[Multiaddr]) -> Mesh {
    Mesh::builder(node).bootstrap(addrs.iter().cloned()).build().unwrap()
}

fn is_joined(nodes: &[Node]) -> bool {
    let mut reached = BTreeSet::from([nodes[0].peer_id()]);
    for node in nodes.iter().cycle().take(nodes.len() * nodes.len()) {
        if reached.contains(&node.peer_id()) {
            reached.extend(node.connected_peers());
        }
    }
    nodes.iter().all(|node| reached.contains(&node.peer_id()))
}

fn troubles(node: &Node) -> Subscription {
    node.subscribe(EventFilter::new().kind(EventKind::Failing).kind(EventKind::Recovered))
}

fn only_cause(troubles: &mut Subscription) -> String {
    match (troubles.try_next(), troubles.try_next()) {
        (Some(Event::Failing { component: Component::Bootstrap, cause }), None) => cause,
        other => panic!("{other:?}"),
    }
}

#[test]
fn ten_nodes_that_know_one_address_find_each_other_and_stay_joined_without_it() {
    for conditions in conditions(2) {
        let world = listening(Conditions { link: calm().link, ..conditions }, 11);
        // The first node is given its own address, as happens when all share one configuration.
        let _meshes: Vec<Mesh> = world.nodes.iter().map(|node| join(node, &[world.addr(0)])).collect();
        let (first, ten) = world.nodes.split_first().unwrap();
        let mut troubles: Vec<_> = ten.iter().map(troubles).collect();
        world.run(world.sleep(2 * SECOND));
        world.run(first.shutdown_gracefully(LONG)).unwrap();
        for wait in [1, 150] {
            world.run(world.sleep(wait * SECOND));
            assert!(is_joined(ten), "{conditions:?}");
        }
        let counts: Vec<usize> = ten.iter().map(|node| node.connected_peers().len()).collect();
        assert!(counts.iter().all(|count| *count >= 8), "{counts:?}, {conditions:?}");
        assert!(troubles.iter_mut().all(|troubles| troubles.try_next().is_none()));
        world.end();
    }
}

#[test]
fn a_node_that_reaches_no_peer_says_why_once_and_once_when_that_ends() {
    let world = Nodes::new(calm(), 2);
    let mut troubles = troubles(&world.nodes[0]);
    let _mesh = join(&world.nodes[0], &[world.addr(1), "/dnsaddr/typo.example".parse().unwrap()]);
    world.run(world.sleep(600 * SECOND));
    let refused = format!("no peer can be reached: {}: the other end refused", world.addr(1));
    let expected =
        format!("{refused}; /dnsaddr/typo.example: _dnsaddr.typo.example has no TXT records (check the spelling)");
    assert_eq!(only_cause(&mut troubles), expected);
    assert!(world.nodes[0].stats().counters.dials_begun <= 10);

    world.run(world.nodes[1].bind(&world.addr(1))).unwrap();
    world.run(world.sleep(600 * SECOND));
    assert_eq!(
        [troubles.try_next(), troubles.try_next()],
        [Some(Event::Recovered { component: Component::Bootstrap }), None]
    );

    world.run(world.nodes[1].shutdown_gracefully(LONG)).unwrap();
    world.run(world.sleep(10 * SECOND));
    assert_eq!(only_cause(&mut troubles), expected);
    world.end();
}

#[test]
fn a_node_that_is_banned_everywhere_says_so_once() {
    let world = listening(calm(), 2);
    world.nodes[1].ban(world.peer(0), None).unwrap();
    let mut troubles = troubles(&world.nodes[0]);
    let _mesh = join(&world.nodes[0], &[world.addr(1)]);
    world.run(world.sleep(100 * SECOND));
    assert!(only_cause(&mut troubles).contains("refuse this node"));
    world.end();
}

#[test]
fn a_list_in_dns_leads_to_private_hosts_only_if_that_is_allowed() {
    let world = listening(calm(), 2);
    let (simulation, peer) = (&world.simulation, world.peer(1));
    let records = |addrs: &[&str]| addrs.iter().map(|addr| format!("dnsaddr={addr}/p2p/{peer}")).collect();
    simulation.add_txt("_dnsaddr.list.example", records(&["/dnsaddr/a.example"]));
    simulation.add_txt("_dnsaddr.a.example", records(&["/dns/a.example/udp/4001/quic-v1", "/dns/a.example/tcp/4001"]));
    simulation.add_name("a.example", vec![simulation.ip(2)]);
    let (node, list) = (&world.nodes[0], ["/dnsaddr/list.example".parse().unwrap()]);
    let (mut troubles, tasks) = (troubles(node), node.live_tasks());
    let mesh = join(node, &list);
    world.run(world.sleep(10 * SECOND));
    assert!(only_cause(&mut troubles).contains("set `dnsaddr_scope`"));
    drop(mesh);
    world.run(world.sleep(SECOND));
    assert_eq!(node.live_tasks(), tasks);

    let config = bootstrap::Config { dnsaddr_scope: Scope::Network, ..Default::default() };
    let _mesh = Mesh::builder(node).bootstrap(list).bootstrap_config(config).build().unwrap();
    world.run(world.sleep(SECOND));
    assert_eq!(node.connected_peers(), [peer]);
    world.end();
}

#[test]
fn one_name_leads_to_several_peers_and_the_book_leads_back_to_them() {
    let world = listening(calm(), 4);
    let node = &world.nodes[0];
    node.ban(world.peer(3), None).unwrap();
    world.simulation.add_name("all.example", (1..=4).map(|host| world.simulation.ip(host)).collect());
    for _ in 0..2 {
        let outcome = world.run(node.dial_addr(&"/dns/all.example/tcp/4001".parse().unwrap())).unwrap();
        assert_eq!(outcome.reached, [world.peer(1), world.peer(2)]);
        let failures: Vec<_> = outcome.failed.into_iter().map(|failed| failed.why).collect();
        assert_eq!(failures, [DenyReason::SelfDial, DenyReason::Banned].map(DialFailure::Denied));
    }
    world.run(world.sleep(SECOND));
    assert_eq!(world.nodes[1].stats().counters.connections_opened, 1);
    world.simulation.reset_connections();
    world.run(world.sleep(10 * SECOND));
    assert_eq!(node.connected_peers(), []);
    let _mesh = join(node, &[]);
    world.run(world.sleep(SECOND));
    assert_eq!(node.connected_peers().len(), 2);
    world.end();
}

#[test]
fn a_group_exchanges_peers_only_among_its_members() {
    let world = listening(calm(), 5);
    let group = |key| Group::new("team", Key::from_bytes([key; 32]));
    let groups = [Some(group(1)), Some(group(1)), Some(group(1)), Some(group(2)), None];
    let _meshes = Vec::from_iter(world.nodes.iter().zip(groups).map(|(node, group)| {
        let builder = Mesh::builder(node).bootstrap([world.addr(0)]);
        group.into_iter().fold(builder, MeshBuilder::group).build().unwrap()
    }));
    world.run(world.sleep(100 * SECOND));

    assert!(world.nodes[1].connected_peers().contains(&world.peer(2)));
    for outsider in &world.nodes[3..] {
        assert_eq!(outsider.known_peers(), [world.peer(0)]);
    }
    world.end();
}

#[test]
fn the_name_of_an_onion_service_is_not_resolved() {
    let world = Nodes::new(calm(), 2);
    for name in ["hidden.onion", "www.Hidden.ONION."] {
        let addr: Multiaddr = format!("/dns/{name}/tcp/4001/p2p/{}", world.peer(1)).parse().unwrap();
        let error = world.run(world.nodes[0].connect_to(&addr)).unwrap_err().to_string();
        assert!(error.contains("needs Tor"), "{error}");
    }
    world.end();
}
