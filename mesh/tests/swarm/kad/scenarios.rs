//! Silent nodes, censors, and a build farm.

use std::time::Duration;

use septa_core::testing::swarm::peer_id;
use septa_mesh::kad::{Censor, Key, MAX_QUESTIONS_PER_LOOKUP, Target};

use super::network::{Behaviour, MILLI, Network, Outcome, config, contact};
use crate::network::{SECOND, size};

fn key_of(node: usize) -> Key {
    Key::sha256(&node.to_be_bytes())
}

/// Prints the figures, and returns the 95th percentile of the times and the share of right results.
fn summarize(name: &str, outcomes: &[Outcome], expected: impl Iterator<Item = usize>) -> (Duration, f64) {
    let mut times = Vec::from_iter(outcomes.iter().map(|outcome| outcome.time));
    times.sort();
    let [p50, p95] = [50, 95].map(|percent| times[times.len() * percent / 100]);
    let right = outcomes.iter().zip(expected).filter(|(outcome, node)| outcome.found.first() == Some(node)).count();
    println!("{name}: p50 {p50:?}, p95 {p95:?}, {right} of {} right", times.len());
    (p95, right as f64 / times.len() as f64)
}

#[test]
fn lookups_stay_fast_and_right_with_30_percent_silent() {
    look_up_among_silent(Network::with_drawn_tables(size(200, 10_000)));
}

#[test]
fn tables_from_real_joins_are_as_good() {
    look_up_among_silent(Network::new(size(200, 1000), 20 * MILLI));
}

fn look_up_among_silent(mut net: Network) {
    let nodes = net.swarm.machines().len();
    let (silent, live): (Vec<_>, Vec<_>) = (0..nodes).partition(|_| net.rng.next_u64() % 100 < 30);
    silent.iter().for_each(|node| net.swarm.machine_mut(*node).behaviour = Behaviour::Silent);
    let requesters = Vec::from_iter(live.iter().copied().take(1000));
    let outcomes = net.query(&requesters, |node, machine, now| machine.find(now, Target::Closest(key_of(node)), 1));
    let closest = requesters.iter().map(|requester| {
        let key = key_of(*requester);
        *live.iter().filter(|node| *node != requester).min_by_key(|node| key.distance(&peer_id(**node))).unwrap()
    });
    let (p95, right) = summarize(&format!("the closest of {nodes} nodes"), &outcomes, closest);
    assert!(p95 < 1500 * MILLI && right >= 0.99);

    let (providers, seekers) = requesters[..size(40, 400)].split_at(size(20, 200));
    assert!(
        net.query(providers, |node, machine, now| machine.provide(now, key_of(node))).iter().all(|told| told.complete)
    );
    let wanted = |seeker| Target::Providers(key_of(providers[seekers.binary_search(&seeker).unwrap()]));
    let outcomes = net.query(seekers, |node, machine, now| machine.find(now, wanted(node), 1));
    let (p95, right) = summarize("a holder", &outcomes, providers.iter().copied());
    assert!(p95 < 1500 * MILLI && right >= 0.99);
}

#[test]
fn all_find_all_in_one_private_network_that_starts_at_once() {
    let nodes = Vec::from_iter(0..size(120, 500));
    let mut net = Network::new(nodes.len(), Duration::ZERO);
    for (round, shift) in (1..nodes.len()).step_by(size(30, 1)).enumerate() {
        let wanted = |node| (node + shift) % nodes.len();
        let outcomes =
            net.query(&nodes, |node, machine, now| machine.find(now, Target::Peer(peer_id(wanted(node))), 1));
        outcomes.iter().enumerate().for_each(|(node, outcome)| assert_eq!(outcome.found, [wanted(node)]));
        // Otherwise the next peer would often be connected already. Doing so for every pair takes too long.
        if round < 10 {
            nodes.iter().for_each(|node| net.cut(*node));
        }
    }
    net.query(&nodes[..30], |_, machine, now| machine.provide(now, key_of(0)));
    let outcomes = net.query(&nodes, |_, machine, now| machine.find(now, Target::Providers(key_of(0)), 15));
    assert!(outcomes.iter().all(|outcome| outcome.found.len() == 15));
}

#[test]
fn nodes_that_start_at_once_in_a_chain_find_their_closest_peers() {
    let nodes = 120;
    let mut net = Network::unconnected(nodes);
    (1..nodes).for_each(|node| net.swarm.connect(node, node - 1));
    net.swarm.run(60 * SECOND);
    let is_lost = |node: &usize| {
        let closest = net.by_distance(&peer_id(*node).into()).into_iter().skip(1).take(3).map(peer_id);
        !net.swarm.machines()[*node].machine.peers().take(3).map(|peer| peer.id).eq(closest)
    };
    assert_eq!((0..nodes).filter(is_lost).count(), 0);
}

/// Turns the nodes next to a key into censors that name `invented` peers after each other. A far node then provides the
/// key. Returns how many of ten others find it.
fn censored(censors: usize, invented: usize) -> usize {
    let (mut net, key) = (Network::new(size(60, 500), 20 * MILLI), key_of(0));
    let nodes = net.by_distance(&key);
    let mut ghosts = Vec::from_iter((1000..).take(invented));
    ghosts.sort_by_cached_key(|ghost| key.distance(&peer_id(*ghost)));
    for node in &nodes[..censors] {
        let accomplices = nodes[..censors].iter().chain(&ghosts).copied().map(contact).collect();
        net.swarm.machine_mut(*node).behaviour =
            Behaviour::Hostile(Censor { protocol: config().protocol, accomplices });
        ghosts.rotate_left(invented.min(40));
    }
    let (provider, seekers) = nodes[nodes.len() - 11..].split_at(1);
    net.query(provider, |_, machine, now| machine.provide(now, key.clone()));
    seekers.iter().for_each(|node| net.swarm.machine_mut(*node).requests = 0);
    let outcomes = net.query(seekers, |_, machine, now| machine.find(now, Target::Providers(key.clone()), 1));
    for seeker in seekers.iter().map(|node| &net.swarm.machines()[*node]) {
        assert!(seeker.requests <= MAX_QUESTIONS_PER_LOOKUP, "{}", seeker.requests);
        assert!(seeker.machine.peers().all(|peer| peer.id < peer_id(nodes.len())), "an invented peer is in a table");
    }
    summarize(&format!("{censors} censors, {invented} invented peers"), &outcomes, provider.iter().copied().cycle());
    outcomes.iter().filter(|outcome| outcome.found == provider).count()
}

#[test]
fn it_takes_20_censors_to_hide_a_key() {
    assert_eq!([19, 20].map(|censors| censored(censors, 0)), [10, 0]);
}

#[test]
fn responses_with_ten_thousand_peers_cause_bounded_work() {
    assert_eq!(censored(3, 10_000), 10);
    censored(20, 10_000);
}
