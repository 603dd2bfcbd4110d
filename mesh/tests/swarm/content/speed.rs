//! Honest nodes, and the time that they take.

use std::time::Duration;

use super::{GIB, GIGABIT, MILLI, fetch, file, run_until, seconds_to_fetch, swarm};
use crate::network::{rng, size};

/// Returns the share of the providers' uplinks that one fetch of 1 GiB uses, from its first request on.
fn share_of_uplinks(providers: usize, upload: u64, round_trip: Duration) -> f64 {
    let mut rng = rng();
    let (file, mut swarm) = (file(GIB, &mut rng), swarm(providers + 1, round_trip / 2, &mut rng));
    for provider in 1..=providers {
        swarm.set_upload(provider, upload.try_into().unwrap());
        swarm.machine_mut(provider).hold(&file);
        swarm.connect(0, provider);
    }
    fetch(&mut swarm, 0, &file);
    run_until(&mut swarm, |nodes| nodes[0].fetched_at.is_some());
    let share = GIB as f64 / seconds_to_fetch(&swarm.machines()[..1], &file) / (providers as u64 * upload) as f64;
    println!("1 GiB from {providers} x {} Mbit/s, round trip {round_trip:?}: {share:.3} of it", upload / 125_000);
    share
}

#[test]
fn one_provider_fills_a_long_link() {
    assert!(share_of_uplinks(1, GIGABIT, 100 * MILLI) >= 0.8);
}

#[test]
fn four_providers_add_up() {
    assert!(share_of_uplinks(4, GIGABIT / 10, 100 * MILLI) >= 0.9);
}

#[derive(Clone, Copy, Debug)]
enum Links {
    /// Each node dials ten others.
    Random,
    /// Each node knows only the origin.
    Star,
}

/// All nodes want a file of node 0, which leaves as soon as another node has all of it.
fn spread(nodes: usize, bytes: u64, links: Links) {
    let mut rng = rng();
    let (file, mut swarm) = (file(bytes, &mut rng), swarm(nodes, MILLI, &mut rng));
    swarm.machine_mut(0).hold(&file);
    for node in 0..nodes {
        match links {
            Links::Random => (0..10).for_each(|_| swarm.connect(node, rng.next_u64() as usize % nodes)),
            Links::Star => swarm.connect(node, 0),
        }
    }
    (1..nodes).for_each(|node| fetch(&mut swarm, node, &file));
    run_until(&mut swarm, |nodes| nodes.iter().any(|node| node.fetched_at.is_some()));
    swarm.set_online(0, false);
    run_until(&mut swarm, |nodes| nodes[1..].iter().all(|node| node.fetched_at.is_some()));

    // The bare time of the bytes on one link, without any round trip.
    let copies = seconds_to_fetch(&swarm.machines()[1..], &file) * GIGABIT as f64 / bytes as f64;
    let sent: usize = swarm.machines().iter().map(|node| node.disk.reads).sum();
    let twice = 100.0 * (sent as f64 / ((nodes - 1) * file.pieces().len()) as f64 - 1.0);
    println!("{nodes} nodes, {} MiB, {links:?}: {copies:.2} x the time of one copy; {twice:.1} % twice", bytes >> 20);
    assert!(copies <= 3.0 && twice <= 5.0);
    assert!(swarm.machines().iter().all(|node| node.reported.is_empty()));
}

#[test]
fn a_crowd_gets_10_mib_in_the_time_of_three_copies() {
    spread(500, 10 << 20, Links::Random);
}

#[test]
fn a_crowd_gets_1_gib_in_the_time_of_three_copies() {
    spread(size(10, 500), GIB, Links::Random);
}

#[test]
fn a_crowd_that_knows_only_the_origin_is_as_fast() {
    spread(size(100, 500), 10 << 20, Links::Star);
}
