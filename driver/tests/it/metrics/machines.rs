//! Things that happen to the machines on a node.

use std::assert_matches;

use futures_util::future::join;
use septa_core::{Identity, Multiaddr};
use septa_driver::{
    Node,
    channel::{ChannelOptions, WhenFull},
    content::Content,
    dht::{self, Dht},
    mesh::{Mesh, TopicOptions, Verdict, gossip},
    metrics,
    nat::RelayConfig,
    node::{Misbehaviour, Rate},
    registry::{self, Registry},
    requests::{CircuitBreaker, InboundLimits, RequestOptions},
};

use super::{
    Snapshot,
    scenes::{SECOND, absent},
    stage::Stage,
};
use crate::requests::serving;

pub(super) fn messaging() -> Vec<Snapshot> {
    let stage = Stage::new(|builder| builder);
    let peer = stage.connected(|builder| builder);
    let mut options = ChannelOptions::default();
    (options.config.when_full, options.config.max_received_bytes) = (WhenFull::DropNewest, 100_000);
    let [near, far] = [&stage.node, &peer].map(|node| node.channel_with("news", options.clone()).unwrap());
    far.try_send(stage.node.peer_id(), "hello").unwrap();
    for _ in 0..10 {
        near.try_send(peer.peer_id(), vec![0; 1_000_000]).unwrap();
        stage.wait(1);
    }
    stage.run(near.recv());
    stage.finish()
}

pub(super) fn requesting() -> Vec<Snapshot> {
    let stage = Stage::new(|builder| builder);
    let peer = stage.connected(|builder| builder);
    let [near, far] =
        [&stage.node, &peer].map(|node| serving(node.requests("sum", RequestOptions::default()).unwrap()));
    near.set_circuit_breaker(Some(CircuitBreaker { timeouts: 1, pause: SECOND }));
    near.set_inbound_limits(InboundLimits::default().per_peer(Rate { burst: 1, interval: 60 * SECOND }));
    for (from, to, id) in [(&near, &far, peer.peer_id()), (&far, &near, stage.node.peer_id())] {
        let answer = async {
            stage.simulation.sleep(SECOND).await;
            let request = to.next().await.unwrap();
            stage.simulation.sleep(SECOND).await;
            request.respond("").unwrap();
        };
        stage.run(join(from.request(id, "", 9 * SECOND), answer)).0.unwrap();
        stage.run(from.request(id, "", SECOND)).unwrap_err();
    }

    // No handler takes these, so the third is refused early.
    let [_server, client] =
        [&stage.node, &peer].map(|node| serving(node.requests("slow", RequestOptions::default()).unwrap()));
    for expected in ["timed_out", "timed_out", "overloaded"] {
        assert_eq!(stage.run(client.request(stage.node.peer_id(), "", SECOND)).unwrap_err().code(), expected);
    }

    stage.node.report(peer.peer_id(), Misbehaviour::InvalidMessage).unwrap();
    stage.finish()
}

pub(super) fn gossiping() -> Vec<Snapshot> {
    let stage = Stage::new(|builder| builder);
    let peer = stage.connected(|builder| builder);
    let config = gossip::Config { max_queue_messages: 2, ..gossip::Config::default() };
    let [near, far] = [&stage.node, &peer].map(|node| Mesh::builder(node).gossip(config.clone()).build().unwrap());
    let options = TopicOptions::new().capacity(1);
    let [near_topic, _far_topic] = [&near, &far].map(|mesh| mesh.subscribe_with("news", options.clone()).unwrap());
    let judged = TopicOptions::new().validator(|_| Verdict::Reject);
    let (_judged, _chosen) =
        (near.subscribe_with("judged", judged).unwrap(), far.subscribe("chosen by the peer").unwrap());
    stage.wait(3);
    for topic in ["news", "news", "judged"] {
        stage.run(far.publish(topic, "hello")).unwrap();
        stage.wait(1);
    }
    stage.simulation.cut_network();
    stage.simulation.spawn("publisher", async move {
        for _ in 0..100 {
            near_topic.publish(vec![0; 30_000]).await.unwrap();
        }
    });
    stage.wait(5);
    let history = stage.history();
    assert!(history.iter().all(|snapshot| !snapshot.metrics.to_string().contains("chosen by the peer")));
    history
}

pub(super) fn looking_up() -> Vec<Snapshot> {
    let stage = Stage::new(|builder| builder);
    let config = dht::Config { mode: dht::Mode::Server, max_records: 1, ..dht::Config::new("test").unwrap() };
    let near = Dht::with_values(&stage.node, config.clone(), dht::Values::any().max_bytes(2000)).unwrap();
    let far = Dht::with_config(&stage.connected(|builder| builder), config).unwrap();
    for dht in [&near, &far] {
        stage.run(dht.provide(dht::Key::sha256(b"printer"))).unwrap();
    }
    stage.run(far.provide(dht::Key::sha256(b"scanner"))).unwrap_err();
    stage.run(far.put(dht::Key::sha256(b"printer"), "idle")).unwrap();
    stage.run(far.put(dht::Key::sha256(b"scanner"), "idle")).unwrap_err();
    stage.finish()
}

pub(super) fn fetching() -> Vec<Snapshot> {
    let stage = Stage::new(|builder| builder);
    let peer = stage.connected(|builder| builder);
    let [near, far] = [&stage.node, &peer].map(|node| stage.run(Content::builder(node).open()).unwrap());
    for (from, to, text) in [(&near, &far, "one"), (&far, &near, "other")] {
        let id = stage.run(from.add_bytes(text)).unwrap();
        assert_eq!(stage.run(to.fetch(id).bytes()).unwrap(), text);
    }
    stage.finish()
}

pub(super) fn publishing_packages() -> Vec<Snapshot> {
    let stage = Stage::new(|builder| builder);
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("tool");
    std::fs::write(&file, "tool").unwrap();
    let files = stage.run(Content::builder(&stage.node).store(home.path().join("store")).open()).unwrap();
    let team = stage.run(Registry::follow(&stage.node, &files, stage.node.peer_id())).unwrap();
    let package = registry::Package::new("tool".parse().unwrap(), "1.0.0".parse().unwrap());

    stage.run(team.publish(&file, package.clone())).unwrap_err();
    stage.run(team.admit("alice".parse().unwrap(), team.key())).unwrap();
    stage.run(team.publish(&file, package)).unwrap();
    assert_eq!(["tool", "t", "none"].map(|query| team.search(query).len()), [1, 1, 0]);
    for (name, outcome, count) in [
        ("septa_registry_publications_total", "not_admitted", 1),
        ("septa_registry_publications_total", "ok", 1),
        ("septa_registry_searches_total", "found", 2),
        ("septa_registry_searches_total", "empty", 1),
    ] {
        assert_eq!(stage.node.metrics().get(name, &[("outcome", outcome)]), Some(metrics::Value::Count(count)));
    }
    stage.finish()
}

pub(super) fn relaying() -> Vec<Snapshot> {
    let stage = Stage::new(|builder| builder.serve_relay(RelayConfig::default()));
    let relay = stage.node.listen_addrs().remove(0);
    let hidden = stage.peer(|builder| builder.relays([relay.clone()]));
    let addrs = stage.run(hidden.relay_addrs()).unwrap();
    let visitor = stage.peer(|builder| builder.allow_limited_relays(true));
    stage.run(visitor.connect_to(&relay.to_circuit().unwrap().with_peer(absent(9)).unwrap())).unwrap_err();
    stage.run(visitor.connect_to(&addrs[0])).unwrap();
    let relayed = visitor.metrics().get("septa_bytes_total", &[("transport", "relay")]);
    assert_matches!(relayed, Some(metrics::Value::Count(100..)));
    stage.finish()
}

pub(super) fn being_relayed() -> Vec<Snapshot> {
    let relay = Identity::from_ed25519_seed([2; 32]);
    let addr: Multiaddr = format!("/ip4/10.0.0.2/tcp/4001/p2p/{}", relay.peer_id()).parse().unwrap();
    let stage = Stage::new(|builder| builder.relays([addr]));
    let _relay = stage.peer(|_| Node::builder(relay).serve_relay(RelayConfig::default()));
    stage.finish()
}
