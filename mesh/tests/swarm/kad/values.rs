//! Values among silent nodes, and over time.

use std::time::Duration;

use bytes::Bytes;
use septa_core::{Instant, Seed, testing::swarm::peer_id};
use septa_mesh::kad::{Kademlia, Key, QueryError, QueryId, Values};

use super::network::{Behaviour, LIFETIME, MILLI, Network, config};
use crate::network::{SECOND, size};

impl Network {
    /// Runs a put or a get, and returns its result and its time.
    fn finish<T>(
        &mut self,
        node: usize,
        start: impl FnOnce(&mut Kademlia, Instant) -> Result<QueryId, QueryError>,
        take: impl FnOnce(&mut Kademlia, QueryId) -> Option<Result<T, QueryError>>,
    ) -> (T, Duration) {
        let now = self.swarm.now();
        let query = start(&mut self.swarm.machine_mut(node).machine, now).unwrap();
        let time = self.query(&[node], |_, _, _| Ok(query))[0].time;
        (take(&mut self.swarm.machine_mut(node).machine, query).unwrap().unwrap(), time)
    }

    fn put(&mut self, node: usize, key: &Key, value: &'static str) -> usize {
        self.finish(node, |dht, now| dht.put(now, key.clone(), value, 1), Kademlia::take_put).0
    }

    fn get(&mut self, node: usize, key: &Key, quorum: Option<usize>) -> (Option<Bytes>, Duration) {
        let (record, time) = self.finish(node, |dht, now| dht.get(now, key.clone(), quorum), Kademlia::take_get);
        (record.map(|record| record.value), time)
    }
}

#[test]
fn gets_stay_fast_and_return_the_latest_put_with_30_percent_silent() {
    let nodes = size(60, 1000);
    let mut net = Network::with_drawn_tables(nodes);
    let key = Key::sha256(b"leader");
    assert_eq!((net.put(0, &key, "old"), net.put(1, &key, "new")), (20, 20));
    for node in nodes * 7 / 10..nodes {
        net.swarm.machine_mut(node).behaviour = Behaviour::Silent;
    }

    for node in 0..20 {
        let (quorum, limit) = if node < 10 { (None, 4 * SECOND) } else { (Some(3), 1500 * MILLI) };
        let (value, time) = net.get(node, &key, quorum);
        assert!(value == Some("new".into()) && time < limit, "{value:?} after {time:?} with {quorum:?}");
    }
}

#[test]
fn repairs_carry_a_value_past_the_loss_of_all_its_servers() {
    let mut net = Network::with_drawn_tables(40);
    let key = Key::sha256(b"leader");
    let nodes = net.by_distance(&key);
    net.put(nodes[0], &key, "value");
    for lost in [&nodes[..12], &nodes[12..24]] {
        for node in lost {
            net.swarm.set_online(*node, false);
        }
        assert_eq!(net.get(nodes[39], &key, None).0.unwrap(), "value");
        net.swarm.run(SECOND);
    }
}

#[test]
fn only_the_latest_put_is_republished_and_it_expires_once_unpublished() {
    let mut net = Network::with_drawn_tables(5);
    let key = Key::sha256(b"leader");
    assert_eq!((net.put(0, &key, "old"), net.put(1, &key, "new")), (4, 4));
    for _ in 0..8 {
        net.swarm.run(LIFETIME / 4);
        assert_eq!(net.get(0, &key, None).0.unwrap(), "new");
    }

    net.swarm.machine_mut(1).machine.unpublish(&key);
    net.swarm.run(LIFETIME + SECOND);
    assert_eq!(net.get(1, &key, None).0, None);
}

#[test]
fn a_value_outlasts_a_rolling_restart_without_its_publisher() {
    let mut net = Network::new(4, SECOND);
    let key = Key::sha256(b"leader");
    assert_eq!(net.put(3, &key, "value"), 3);
    net.swarm.set_online(3, false);

    for node in 0..3 {
        net.cut(node);
        let restarted = Kademlia::new(config(), peer_id(node), Seed::from_bytes([2; 32]));
        net.swarm.machine_mut(node).machine = restarted.with_values(Values::any());
        net.swarm.connect(node, (node + 1) % 3);
        net.swarm.run(5 * SECOND);
    }
    assert_eq!(net.get(0, &key, Some(3)).0, Some("value".into()));
}
