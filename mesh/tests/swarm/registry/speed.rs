//! How fast a publication spreads, and how fast a newcomer catches up.

use septa_mesh::registry::{
    Package, Record,
    fixtures::{admit, artifact, package, signed},
};

use super::{Net, TODAY, node::Conduct};
use crate::network::{SECOND, UPLOAD_BYTES_PER_SECOND, size};

const MBIT_100: u64 = 100_000_000 / 8;

/// A release of about 250 bytes. Ten in a row belong to one package.
fn typical(number: usize) -> Record {
    let package = package(&format!("package-{}@1.{}.0", number / 10, number % 10));
    Record::Release(Package { description: "a few words on it ".repeat(9), ..package }, artifact(""))
}

fn settled(nodes: usize, releases: usize) -> Net {
    let index = signed(0, 1, &Vec::from_iter([admit("alice", 0)].into_iter().chain((0..releases).map(typical))));
    let mut net = Net::new(nodes, UPLOAD_BYTES_PER_SECOND, |_| vec![index.clone()]);
    net.link(0..nodes, 10);
    net
}

#[test]
fn a_thousand_nodes_see_a_publication_within_a_second() {
    let releases = size(10, 1000);
    let mut net = settled(1000, releases);
    for count in 1..=size(2, 5) {
        net.append(0, TODAY, &typical(releases + count));
        let time = net.until_known(0..1000, releases + count);
        let by_gossip =
            net.swarm.machines().iter().filter(|node| node.gossip.stats().delivered == count as u64).count();
        println!("1000 nodes know publication {count} after {time:?}; {by_gossip} have had all by gossip");
        assert!(time < SECOND && by_gossip > 990);
        net.swarm.run(3 * SECOND);
    }
}

#[test]
fn forwarders_that_withhold_or_corrupt_the_index_only_delay_it() {
    let mut net = settled(200, 0);
    for node in 100..200 {
        net.swarm.machine_mut(node).conduct = [Conduct::Withholds, Conduct::Corrupts, Conduct::Stale][node % 3];
    }
    for count in 1..=3 {
        net.append(0, TODAY, &typical(count));
        let time = net.until_known(0..100, count);
        println!("half of 200 nodes hostile: the others know publication {count} after {time:?}");
        assert!(time < 20 * SECOND);
    }
}

#[test]
fn a_newcomer_to_a_thousand_publishers_has_the_catalogue_within_ten_seconds() {
    let releases = Vec::from_iter((0..size(10, 100)).map(typical));
    let mut all = Vec::from_iter((1000..2000).map(|key| signed(key, 1, &releases)));
    all.push(signed(0, 1, &Vec::from_iter((1000..2000).map(|key| admit(&format!("p{key}"), key)))));
    // Only uploads are limited, so the neighbours that send share the newcomer's 100 Mbit/s.
    for (honest, silent) in [(1, 0), (4, 1)] {
        let newcomer = honest + silent;
        let saved = |node| if node < newcomer { all.clone() } else { Vec::new() };
        let mut net = Net::new(newcomer + 1, MBIT_100 / honest as u64, saved);
        (0..silent).for_each(|node| net.swarm.machine_mut(node).conduct = Conduct::Withholds);
        (0..newcomer).for_each(|node| net.swarm.connect(newcomer, node));
        let time = net.until_known(newcomer..newcomer + 1, 1000 * releases.len());
        let received = net.swarm.machines()[newcomer].received;
        println!("{} releases from {honest} + {silent} silent: {time:?}, {received} bytes", 1000 * releases.len());
        assert!(time < 10 * SECOND && received < 300_000 * releases.len() + 400_000 * newcomer);
    }
}
