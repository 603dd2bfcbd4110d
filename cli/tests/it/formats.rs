//! Files that releases have stored. The samples in `tests/formats` never change; a new format gets a new one.

use std::{assert_matches, fs, num::NonZeroU32, time::Duration};

use septa_core::{SwarmKey, group::Key};
use septa_sim::{
    Crypto, Cut, LinkOptions, Order,
    plan::{Fault, FaultKind, PathFault, Plan},
};

use crate::support::{Folder, Listen, septa, stderr, stdout};
#[cfg(unix)]
use crate::support::{
    command,
    node::{Node, eventually, refused},
};

pub(crate) const PEER: &str = "12D3KooWS9CAKX1qgCnzpVBPUkLxbqXaHNvADV3BLJn68kNuToVe";
pub(crate) const CLUSTER_KEY: &str = "449415588c21780b8016dab8fe719afb0e97ba5b1866bf5df730c4b328cdec63";
#[cfg(feature = "secp256k1")]
pub(crate) const SECP256K1_PEER: &str = "16Uiu2HAm29cLWvDgYRMa9vXGC9E4GuTXSbqt95Hf8uVSE4Y9vQ6g";

pub(crate) fn sample(name: &str) -> String {
    format!("{}/tests/formats/{name}", env!("CARGO_MANIFEST_DIR"))
}

/// Unpacks a sample of a folder. An archive keeps the modes and the empty folders that git would lose.
#[cfg(unix)]
pub(crate) fn unpack(name: &str, into: impl AsRef<std::path::Path>) {
    tar::Archive::new(flate2::read::GzDecoder::new(fs::File::open(sample(name)).unwrap())).unpack(into).unwrap();
}

#[test]
fn an_identity_of_version_1_has_its_peer_id() {
    let output = septa(&["id", "show", &sample("identity-1.bin")]);
    assert_eq!(stdout(&output).trim_end(), PEER, "{}", stderr(&output));
}

#[cfg(feature = "secp256k1")]
#[test]
fn a_secp256k1_identity_of_version_1_proves_its_peer_id() {
    let listen = Listen::start(&["--identity", &sample("identity-1-secp256k1.bin")]);
    assert_eq!(listen.parts().1, SECP256K1_PEER);

    let output = septa(&["identify", &listen.address]);
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_swarm_key_of_version_1_is_read() {
    let key = SwarmKey::from_saved(&fs::read(sample("swarm-key-1.txt")).unwrap()).unwrap();
    let digits = "f5699d7f7a296ad8640b9d5db7174afdbd0ff98cb45735a9f52e38af6aa989d1";
    assert_eq!(*key.to_saved(), format!("/key/swarm/psk/1.0.0/\n/base16/\n{digits}\n"));
}

#[test]
fn a_cluster_key_of_version_1_is_read() {
    let key = Key::from_saved(&fs::read(sample("cluster-key-1.txt")).unwrap()).unwrap();
    assert_eq!(*key.to_hex(), CLUSTER_KEY);
}

/// Starts a member on a sample, which is one snapshot or the archive of a store.
#[cfg(unix)]
fn start_on_snapshots(folder: &Folder, name: &str, key: &str) -> Node {
    let store = folder.file("store");
    if name.ends_with(".tar.gz") {
        unpack(name, folder.file(""));
    } else {
        fs::create_dir(&store).unwrap();
        fs::copy(sample(name), format!("{store}/backup.snapshot")).unwrap();
    }
    Node::start(folder, "a", &["--cluster", "shop", "--key-file", key, "--join-timeout", "1ms", "--snapshots", &store])
}

/// The sample has the value `checkout`, the deletion of `banner`, and a clear of the cache `prices`.
#[cfg(unix)]
#[test]
fn a_snapshot_of_version_1_is_loaded_whole() {
    let folder = Folder::for_sockets("snapshot-1");
    let node = start_on_snapshots(&folder, "snapshot-1.bin", &folder.key("key"));
    assert_eq!(node.ask(&["state", "list"])["entries"], serde_json::json!([{ "key": "checkout", "value": "on" }]));
    node.ask(&["state", "flush"]);
    // The name is the state's digest, which also covers the deletion and the clear.
    assert!(fs::exists(folder.file("store/20ad796d9e3d0b40105aea2b2896145f.snapshot")).unwrap());
}

/// The sample has the values `checkout` and `greeting`, the deletion of `banner`, and a clear of the cache `prices`.
#[cfg(unix)]
#[test]
fn an_export_of_version_1_is_restored_whole() {
    let folder = Folder::for_sockets("export-1");
    let node = start_on_snapshots(&folder, "export-1.bin", &sample("cluster-key-1.txt"));
    let entries = serde_json::json!([{ "key": "checkout", "value": "on" }, { "key": "greeting", "value": "hello" }]);
    assert_eq!(node.ask(&["state", "list"])["entries"], entries);
    node.ask(&["state", "flush"]);
    // The name is the state's digest, which also covers the deletion and the clear.
    assert!(fs::exists(folder.file("store/fae2005b9bdc075914e552e55cf9661e.snapshot")).unwrap());
    assert!(!node.log().contains("another key"));
}

/// The base has the keys `large` and `banner`. The changes set `checkout` and delete `banner`.
///
/// The writer of the first sample had one key. That of the other had two, of which `cluster-key-1.txt` is the second.
#[cfg(unix)]
#[test]
fn a_snapshot_with_changes_and_fingerprints_is_loaded_whole() {
    for name in ["snapshot-changes-1.tar.gz", "snapshot-changes-1-6db5465c.tar.gz"] {
        let folder = Folder::for_sockets("snapshot-changes-1");
        let node = start_on_snapshots(&folder, name, &sample("cluster-key-1.txt"));
        let entries =
            serde_json::json!([{ "key": "checkout", "value": "on" }, { "key": "large", "value": "v".repeat(40_000) }]);
        assert_eq!(node.ask(&["state", "list"])["entries"], entries, "{name}");
        assert!(!node.log().contains("another key"), "{name}");
    }
}

#[cfg(unix)]
#[test]
fn the_stored_fingerprints_reveal_another_key() {
    for name in ["export-1.bin", "snapshot-changes-1-6db5465c.tar.gz"] {
        let folder = Folder::for_sockets("fingerprints-1");
        let node = start_on_snapshots(&folder, name, &folder.key("key"));
        node.after("was saved by a cluster with another key");
    }
}

#[test]
fn a_plan_of_version_1_is_read_whole_and_played() {
    let (file, millis) = (sample("plan-1.plan"), Duration::from_millis);
    let text = fs::read_to_string(&file).unwrap();
    let plan: Plan = text.parse().unwrap();
    let link = LinkOptions {
        capacity: 4096,
        read_cut: Cut::Random(100),
        write_cut: Cut::Fixed(512),
        latency: millis(20),
        jitter: millis(5),
        bandwidth: Some(1_000_000),
        reset_after: Some(9_000_000),
    };
    assert_eq!((plan.scenario.as_deref(), plan.nodes, plan.seed), (Some("restart"), Some(3), 5));
    assert_eq!((plan.order, plan.crypto, plan.link, plan.heal), (Order::Seeded, Crypto::Fast, link, millis(25_000)));
    // One fault of each kind that the release had, a second apart.
    let faults = plan.faults.iter().map(|timed| (timed.at, timed.fault.kind()));
    assert!(faults.eq((1..=20).map(Duration::from_secs).zip(FaultKind::ALL)), "{plan}");
    assert_eq!(plan.to_string(), text);
    let output = septa(&["sim", "--plan", &file]);
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_key_log_of_version_1_is_continued() {
    let (folder, peer) = (Folder::new("key-log-1"), Listen::start(&[]));
    let (log, old) = (folder.file("keys.log"), fs::read_to_string(sample("key-log-1.txt")).unwrap());
    fs::write(&log, &old).unwrap();
    let output = septa(&["identify", &peer.address, "--keylog", &log]);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(fs::read_to_string(&log).unwrap().strip_prefix(&old).unwrap().lines().count(), 1);
}

#[test]
fn a_plan_with_the_faults_of_f49c62b8_is_read_whole_and_played() {
    let file = sample("plan-1-f49c62b8.plan");
    let text = fs::read_to_string(&file).unwrap();
    let plan: Plan = text.parse().unwrap();
    assert_eq!(plan.faults.len(), 15);
    assert_eq!(plan.to_string(), text);

    let output = septa(&["sim", "--plan", &file]);
    assert!(output.status.success(), "{output:?}");
}

/// Checks that a sample is read whole and can be played, and returns its faults.
fn read_and_play(name: &str) -> Vec<Fault> {
    let file = sample(name);
    let text = fs::read_to_string(&file).unwrap();
    let plan: Plan = text.parse().unwrap();
    assert_eq!(plan.to_string(), text);

    let output = septa(&["sim", "--plan", &file]);
    assert!(output.status.success(), "{output:?}");
    plan.faults.iter().map(|timed| timed.fault).collect()
}

/// This scenario has no points, and needs all its nodes back. `examples/zoo/tests/points.rs` has the sample that names
/// points, and whose faults outlast `heal`.
#[test]
fn a_plan_with_the_faults_of_6db5465c_is_read_whole_and_played() {
    let faults = read_and_play("plan-1-6db5465c.plan");
    let paths = [
        PathFault::BlockUdp,
        PathFault::BlockUdpFrom,
        PathFault::BlockTcp,
        PathFault::NewIp,
        PathFault::ExtraIp,
        PathFault::RouterRestart,
        PathFault::SlowLink(8000),
    ];
    assert_eq!(faults[..7], paths.map(|how| Fault::Path { host: NonZeroU32::MIN, how }));
    assert_matches!(
        faults[7..],
        [
            Fault::Aimed { kind: FaultKind::Partition, after: 0, points: Some(_), .. },
            Fault::Aimed { kind: FaultKind::Pause, after: 4, points: Some(_), .. },
            Fault::Aimed { kind: FaultKind::Crash, after: 5, points: Some(_), .. },
            Fault::FailPoint { percent: 30, .. },
            Fault::Lockstep { .. },
        ],
        "{faults:?}"
    );
}

/// `examples/zoo/tests/points.rs` has the sample that names its hosts.
#[test]
fn a_plan_with_the_faults_of_b887abe3_is_read_whole_and_played() {
    let faults = read_and_play("plan-1-b887abe3.plan");
    assert_matches!(
        faults[..],
        [
            Fault::Kill { host: NonZeroU32::MIN, .. },
            Fault::Terminate { host: NonZeroU32::MIN, .. },
            Fault::Aimed { kind: FaultKind::Kill, after: 4, points: None, .. },
            Fault::Aimed { kind: FaultKind::Terminate, after: 5, points: Some(_), .. },
        ],
        "{faults:?}"
    );
}

/// `examples/zoo/tests/stored_plans.rs` has the sample with faults at calls, which need a process.
#[test]
fn a_plan_with_the_faults_of_3a0235d9_is_read_whole_and_played() {
    let faults = read_and_play("plan-1-3a0235d9.plan");
    assert_matches!(
        faults[..],
        [Fault::Sleep { host: NonZeroU32::MIN, .. }, Fault::Sleep { host, .. }] if host.get() == 3
    );
}

/// A node refuses to start if it does not know a line of its settings.
#[cfg(unix)]
#[test]
fn the_settings_of_b887abe3_are_read_whole_and_applied() {
    let file = sample("settings-1-b887abe3.toml");
    let folder = Folder::for_sockets("settings-1");
    let node = Node::start(&folder, "a", &["--config", &file]);
    assert!(node.after("QUIC ").contains("/quic-v1"));
    assert_eq!(node.ask(&["members"])["members"][0]["meta"]["role"], "web");

    // A report has only the limits that are nearly reached.
    let _client = Listen::start(&["--listen", "127.0.0.1:0", "--peer", &node.address]);
    for limit in ["max_inbound", "book.max_peers"] {
        let full = serde_json::json!({ "limit": limit, "used": 1, "max": 1 });
        eventually(limit, || {
            let report = node.ask(&["inspect", "--interval", "1ms"]);
            if report["limits"].as_array().unwrap().contains(&full) { Ok(()) } else { Err(report) }
        });
    }

    let output = refused(&mut command(&["node", "--config", &file, "--max-inbound", "3"]));
    assert!(stderr(&output).contains("3 exceeds --max-connections 2"), "{output:?}");
}

#[cfg(feature = "ssh")]
#[test]
fn an_ssh_host_key_of_version_1_has_its_fingerprint() {
    let folder = Folder::new("ssh-host-key-1");
    let guests = folder.file("guests");
    fs::write(&guests, "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAINttaoiBNGLdT1h7RqQIFCp/1FUuGE6Cxh+CVu5Jo56v").unwrap();

    let key = sample("ssh-host-key-1.txt");
    let chat =
        crate::support::chat::Chat::start(&["--open", "--ssh", "0", "--authorized-keys", &guests, "--host-key", &key]);
    let line = chat.stderr.find("SSH listens on");
    assert!(line.ends_with("SHA256:jBbQlm0KXgagmpvek916MtCMc95fEEuNgQIyp9tkVwA"), "{line}");
}
