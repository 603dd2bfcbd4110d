//! The codes of errors, which programs depend on.

use std::{collections::BTreeSet, fs, path::Path, time::Duration};

use septa_core::{
    ProtocolId,
    connection::{CloseReason, RefuseReason, codes::stream::RESOURCE_LIMIT},
    hints::without_hint,
};
use septa_driver::{
    OpenStreamError,
    cluster::{self, CacheOptions, Cluster, ClusterOptions},
    content::{self, Content, ContentError},
    dht::Dht,
    mesh::Mesh,
    registry::Registry,
};

use crate::{
    node::Nodes,
    world::{ECHO, calm},
};

macro_rules! class {
    ($result:expr) => {{
        let error = $result.map(drop).unwrap_err();
        (error.code(), error.is_retriable())
    }};
}

#[test]
fn failures_that_can_pass_are_retriable_and_the_others_are_not() {
    let nodes = Nodes::new(calm(), 3);
    let ([alice, bob], moment) = ([&nodes.nodes[0], &nodes.nodes[1]], Duration::from_secs(1));
    nodes.run(async {
        let (id, to) = (bob.peer_id(), |number| nodes.addr(1).with_peer(nodes.peer(number)).unwrap());
        let (channel, requests) = (alice.channel("a").unwrap(), alice.requests("a", Default::default()).unwrap());
        assert_eq!(class!(alice.connect(id).await), ("no_address", false));
        assert_eq!(class!(alice.connect_to(&to(1)).await), ("connection_refused", true));
        assert_eq!(class!(alice.open_stream(&id, &[ECHO]).await), ("not_connected", true));
        assert_eq!(class!(requests.request(id, "", moment).await), ("not_connected", true));
        bob.bind(&nodes.addr(1)).await.unwrap();
        assert_eq!(class!(alice.connect_to(&to(2)).await), ("wrong_peer", false));
        alice.connect_to(&to(1)).await.unwrap();
        let unknown = [ECHO, ProtocolId::from_static("/other")];
        assert_eq!(class!(alice.open_stream(&id, &unknown).await), ("unsupported", false));
        assert_eq!(class!(requests.request(id, "", moment).await), ("unsupported", false));
        assert_eq!(class!(channel.send(id, vec![0; 20 << 20]).await), ("too_long", false));
        assert_eq!(class!(channel.send(alice.peer_id(), "").await), ("to_self", false));

        let cluster = Cluster::join(bob, ClusterOptions::new("shop", cluster::Key::from_bytes([7; 32]))).await.unwrap();
        let cache = cluster.cache("a", CacheOptions::default()).unwrap();
        let never = std::future::pending::<Result<String, String>>;
        assert_eq!(class!(cache.get_or_load("key", never).await), ("timed_out", true));
        cluster.leave().await.unwrap();
        assert_eq!(class!(cache.put("key", "value").await), ("closed", false));
        alice.ban(id, None).unwrap();
        assert_eq!(class!(alice.connect(id).await), ("banned", false));
    });
}

#[test]
fn the_errors_of_topics_the_dht_content_and_registries_have_codes() {
    let nodes = Nodes::new(calm(), 2);
    let alice = &nodes.nodes[0];
    nodes.run(async {
        let mesh = Mesh::builder(alice).build().unwrap();
        let topic = mesh.subscribe("news").unwrap();
        assert_eq!(class!(Mesh::builder(alice).build()), ("already_exists", false));
        assert_eq!(class!(mesh.subscribe("")), ("invalid_argument", false));
        assert_eq!(class!(topic.publish(vec![0; 20 << 20]).await), ("too_long", false));

        let dht = Dht::join(alice, "test").unwrap();
        assert_eq!(class!(Dht::join(alice, "a b")), ("invalid_argument", false));
        assert_eq!(class!(dht.find_peer(nodes.peer(1)).await), ("not_connected", true));

        let files = Content::builder(alice).open().await.unwrap();
        let id = content::ContentId::of(b"absent");
        assert_eq!(class!(files.read(id).await), ("not_held", false));
        assert_eq!(class!(files.fetch(id).bytes().await), ("not_connected", true));

        let team = Registry::follow(alice, &files, nodes.peer(1)).await.unwrap();
        assert_eq!(class!(team.admit("alice".parse().unwrap(), team.key()).await), ("not_owner", false));
        assert_eq!(class!(team.find(&"tool".parse().unwrap())), ("unknown_package", false));
        team.shutdown().await;
        assert_eq!(class!(team.synced().await), ("closed", false));
    });
}

fn collect_codes(path: &Path, codes: &mut BTreeSet<String>) {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().for_each(|entry| collect_codes(&entry.unwrap().path(), codes));
    }
    for table in fs::read_to_string(path).unwrap_or_default().split("error_codes!(").skip(1) {
        codes.extend(table.split("\n});").next().unwrap().split('"').skip(1).step_by(2).map(str::to_owned));
    }
}

#[test]
fn the_manual_lists_exactly_the_codes_that_exist() {
    let (root, mut codes) = (Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), BTreeSet::new());
    ["core/src", "mesh/src", "cluster/src", "driver/src"]
        .iter()
        .for_each(|folder| collect_codes(&root.join(folder), &mut codes));
    let manual = fs::read_to_string(root.join("docs/reference/errors.md")).unwrap();
    let rows = manual.lines().filter_map(|line| line.strip_prefix("| `"));
    assert_eq!(rows.map(|row| row.split('`').next().unwrap().to_owned()).collect::<BTreeSet<_>>(), codes);
}

#[test]
fn the_hint_of_a_nested_error_is_separate_from_its_cause() {
    let error = OpenStreamError::Refused(RefuseReason::Reset(RESOURCE_LIMIT));
    let cause = without_hint(&error, error.hint().as_deref());
    assert_eq!(error.hint().unwrap(), "open fewer at once");
    assert_eq!(format!("{cause}; open fewer at once"), error.to_string());

    let error = ContentError::Exists("a; b".into());
    assert_eq!(without_hint(&error, error.hint().as_deref()), r#""a; b" exists already"#);

    // Its text has a semicolon, but no advice.
    assert_eq!(CloseReason::Io.hint(), None);
}

#[test]
fn a_failed_flush_tells_what_has_become_of_the_messages() {
    let nodes = Nodes::new(calm(), 3);
    let alice = &nodes.nodes[0];
    let bob = &nodes.nodes[1];
    nodes.run(async {
        let channel = alice.channel("a").unwrap();
        channel.send(nodes.peer(2), "never connected").await.unwrap();
        let report = channel.flush(nodes.peer(2)).await.unwrap_err().to_string();
        assert!(report.contains("could not be sent"), "{report}");

        let _unread = bob.channel("a").unwrap();
        alice.connect_to(&bob.bind(&nodes.addr(1)).await.unwrap()).await.unwrap();
        channel.send(bob.peer_id(), "never taken").await.unwrap();
        nodes.sleep(Duration::from_secs(1)).await;
        alice.disconnect(bob.peer_id()).unwrap();
        let report = channel.flush(bob.peer_id()).await.unwrap_err().to_string();
        assert!(report.contains("remained unconfirmed at the disconnect"), "{report}");

        nodes.sleep(Duration::from_secs(600)).await;
        let report = channel.flush(bob.peer_id()).await.unwrap_err().to_string();
        assert!(report.contains("may not have arrived"), "{report}");
    });
    nodes.end();
}
