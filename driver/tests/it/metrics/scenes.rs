//! Things that happen to a node. Each scene returns the snapshots that it went through.

use std::{io::ErrorKind, num::NonZeroU32, sync::Arc, time::Duration};

use septa_core::{
    Identity, Instant, Multiaddr, PeerId, ProtocolId,
    connection::{Config as ConnectionConfig, HandshakeMode},
    group::Key,
    node::{self, Config, Endpoints, MAX_EVENTS, Prefix},
    noise::{KeyLog, TransportKeys},
};
use septa_driver::{
    Node, NodeBuilder,
    cluster::{CacheOptions, Cluster, ClusterOptions},
    nat::RelayConfig,
    node::Intent,
};
use septa_sim::{
    Mapping, NatOptions,
    plan::{Fault, Timed},
};

use super::{Snapshot, stage::Stage};

pub(super) const SECOND: Duration = Duration::from_secs(1);

fn configured(change: impl FnOnce(&mut Config)) -> Stage {
    let mut config = Config::default();
    change(&mut config);
    Stage::new(|builder| builder.config(config))
}

pub(super) fn absent(number: u8) -> PeerId {
    Identity::from_ed25519_seed([number; 32]).peer_id()
}

pub(super) fn connecting() -> Vec<Snapshot> {
    let stage = Stage::new(|builder| builder);
    let (dialed, _dialer) = (stage.peer(|builder| builder), stage.visit());
    stage.node.add_peer(dialed.peer_id(), &[stage.addr(2)], Intent::Persistent).unwrap();
    stage.wait(5);
    stage.run(stage.node.shutdown_gracefully(SECOND)).unwrap();
    stage.finish()
}

pub(super) fn dialing_absent_peers() -> Vec<Snapshot> {
    let stage = configured(|config| (config.max_dials, config.book.max_peers) = (1, 5));
    stage.simulation.cut_network();
    for host in 2..8 {
        let intent = if host < 4 { Intent::Persistent } else { Intent::Transient };
        stage.node.add_peer(absent(host), &[stage.addr(host.into())], intent).unwrap();
        stage.wait(1);
    }
    stage.finish()
}

pub(super) fn dialing_itself() -> Vec<Snapshot> {
    let stage = Stage::new(|builder| builder);
    stage.run(stage.node.dial_addr(&stage.addr(1))).unwrap();
    stage.finish()
}

pub(super) fn banning() -> Vec<Snapshot> {
    let stage = configured(|config| config.bans.max_entries = 2 * MAX_EVENTS);
    // These end at the same instant, which overflows the queue of events.
    for host in (2..).take(MAX_EVENTS + 1) {
        stage.node.ban(Prefix::host(stage.simulation.ip(host)), Some(10 * SECOND)).unwrap();
    }
    stage.visit();
    stage.finish()
}

pub(super) fn crowding() -> Vec<Snapshot> {
    let with_limit = |limit| {
        let stage = configured(|config| {
            (config.max_inbound, config.reserved_connections) = (limit, 0);
            (config.high_watermark, config.low_watermark) = (1, 1);
        });
        let _peers = [stage.visit(), stage.visit(), stage.visit()];
        stage.finish()
    };
    [1, 2].map(with_limit).concat()
}

pub(super) fn flooding() -> Vec<Snapshot> {
    let stage = configured(|config| (config.max_pending_inbound, config.connect_rates.prefix.burst) = (1, 3));
    let host = stage.simulation.host("silent");
    let _sockets: Vec<_> = (0..5).map(|_| stage.run(host.connect(stage.socket_addr(1)))).collect();
    stage.finish()
}

pub(super) fn rejecting() -> Vec<Snapshot> {
    let handshake = HandshakeMode::Application { timeout: 30 * SECOND };
    let shaking =
        |builder: NodeBuilder| builder.connection_config(ConnectionConfig { handshake, ..Default::default() });
    let stage = Stage::new(shaking);
    let peer = stage.peer(|builder| shaking(builder).config(Config { cooldown: SECOND, ..Config::default() }));
    peer.add_peer(stage.node.peer_id(), &[stage.addr(1)], Intent::Persistent).unwrap();
    stage.run(stage.node.next_handshake()).unwrap().reject(7, "not today").unwrap();
    stage.finish()
}

pub(super) fn dialing_a_connected_peer() -> Vec<Snapshot> {
    let stage = Stage::new(|builder| builder);
    let _peer = stage.visit();
    stage.run(stage.node.dial_addr(&stage.addr(2))).unwrap();
    stage.finish()
}

/// On the core's node, because the driver stops listening at a shutdown, and accepts only in a race between threads.
pub(super) fn accepting_during_a_shutdown() -> Vec<Snapshot> {
    let (stage, now) = (Stage::new(|builder| builder), Instant::EPOCH);
    let mut core = node::Node::new(Config::default(), absent(1), now, stage.simulation.host("core").seed()).unwrap();
    core.shutdown(now);
    let snapshot = |core: &node::Node| {
        let mut metrics = Default::default();
        core.collect_metrics(&mut metrics);
        Snapshot { node: core.stats(), metrics, ..Snapshot::take(&stage.node, None) }
    };
    let before = snapshot(&core);
    assert!(core.handle_incoming(now, Endpoints { local: stage.addr(2), remote: stage.addr(1) }).is_err());
    vec![before, snapshot(&core)]
}

pub(super) fn failing_to_accept() -> Vec<Snapshot> {
    let stage = Stage::new(|builder| builder);
    assert!(stage.simulation.fail_accepts(stage.socket_addr(1), ErrorKind::OutOfMemory, 3));
    stage.visit();
    stage.finish()
}

pub(super) fn pausing() -> Vec<Snapshot> {
    let stage = Stage::new(|builder| builder);
    // The end of the ban is a timer that the node misses.
    stage.node.ban(absent(2), Some(2 * SECOND)).unwrap();
    let fault = Fault::ClockPause { host: NonZeroU32::MIN };
    stage.simulation.play(&[Timed { at: SECOND, length: 5 * SECOND, fault }]).unwrap();
    stage.finish()
}

pub(super) fn panicking() -> Vec<Snapshot> {
    struct Broken;

    impl KeyLog for Broken {
        fn log(&self, _: &TransportKeys) {
            panic!("planted");
        }
    }

    let stage = Stage::new(|builder| builder.dangerous_key_log(Arc::new(Broken)));
    stage.visit();
    stage.finish()
}

pub(super) fn serving_many_protocols() -> Vec<Snapshot> {
    let stage = Stage::new(|builder| builder);
    let serve = |number| stage.node.accept(ProtocolId::new(&format!("/{number:0100}")).unwrap());
    let _served: Vec<_> = (0..1100).map(serve).collect();
    let _peer = stage.visit();
    stage.finish()
}

pub(super) fn using_two_relays() -> Vec<Snapshot> {
    let stage = Stage::new(|builder| builder.relays([]));
    stage.simulation.add_router(NatOptions { mapping: Mapping::PerDestination, ..NatOptions::default() }, &[1]);
    let _relays = [2, 3].map(|host| {
        let relay = stage.peer(|builder| builder.serve_relay(RelayConfig::default()));
        let public = Multiaddr::from_socket_addr((stage.simulation.make_public(host), 4002).into());
        let (addr, id) = (stage.run(relay.bind(&public)).unwrap(), relay.peer_id());
        // Only a relay that is in use is dialed from the listener's port.
        let circuit = addr.to_circuit().unwrap().with_peer(absent(9)).unwrap();
        stage.run(stage.node.connect_to(&circuit)).unwrap_err();
        assert!(stage.node.connection(&id).is_some());
        relay
    });
    stage.finish()
}

pub(super) fn member(node: &Node, seed: Option<Multiaddr>) -> Cluster {
    Cluster::start(node, ClusterOptions::new("shop", Key::from_bytes([7; 32])).seeds(seed).max_bytes(1 << 20)).unwrap()
}

pub(super) fn changing_members() -> Vec<Snapshot> {
    let stage = Stage::new(|builder| builder);
    let cluster = member(&stage.node, Some(stage.addr(2)));
    stage.watch(&cluster);
    stage.wait(30);
    let [leaver, _other] = [(); 2].map(|()| member(&stage.peer(|builder| builder), Some(stage.addr(1))));
    stage.wait(10);
    stage.run(leaver.leave()).unwrap();
    stage.wait(1);
    stage.simulation.cut_network();
    stage.wait(30);
    stage.run(cluster.leave()).unwrap();
    stage.finish()
}

pub(super) fn saving_and_publishing() -> Vec<Snapshot> {
    let (stage, options) = (Stage::new(|builder| builder), ClusterOptions::new("shop", Key::from_bytes([7; 32])));
    stage.run(septa_driver::Disk::new(stage.node.runtime().clone()).create_dir_all("state")).unwrap();
    let store = septa_driver::cluster::SnapshotDir::new(&stage.node, "state");
    let cluster = Cluster::start(&stage.node, options.owners(1).snapshots(store)).unwrap();
    stage.watch(&cluster);
    let _other = member(&stage.peer(|builder| builder), Some(stage.addr(1)));
    stage.wait(10);
    stage.run(cluster.topic("news").publish("hello")).unwrap();
    stage.run(septa_driver::Disk::new(stage.node.runtime().clone()).create_dir_all("state/folder.snapshot")).unwrap();
    stage.run(cluster.state().flush()).unwrap_err();
    stage.finish()
}

pub(super) fn writing() -> Vec<Snapshot> {
    let stage = Stage::new(|builder| builder);
    let cluster = member(&stage.node, None);
    stage.watch(&cluster);
    stage.run(cluster.ready()).unwrap();
    let (state, cache) = (cluster.state(), cluster.cache("prices", CacheOptions::default()).unwrap());
    for number in 0..50 {
        let key = number.to_string();
        state.set(&key, "on").unwrap();
        assert_eq!(stage.run(cache.get::<String>(&key)).unwrap(), None);
        stage.run(cache.put(&key, &"x".repeat(30_000))).unwrap();
        assert!(stage.run(cache.get::<String>(&key)).unwrap().is_some());
    }
    state.remove("0").unwrap();
    stage.wait(1);
    stage.run(cache.clear()).unwrap();
    stage.run(cache.remove([0; 100_000])).unwrap_err();
    stage.finish()
}
