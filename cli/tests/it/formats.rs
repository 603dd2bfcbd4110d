//! Files that releases have stored. The samples in `tests/formats` never change; a new format gets a new one.

use std::{fs, time::Duration};

use septa_core::group::Key;
use septa_sim::{
    Crypto, Cut, LinkOptions, Order,
    plan::{FaultKind, Plan},
};

use crate::support::{Folder, Listen, septa, stderr, stdout};

pub(crate) const PEER: &str = "12D3KooWS9CAKX1qgCnzpVBPUkLxbqXaHNvADV3BLJn68kNuToVe";
pub(crate) const CLUSTER_KEY: &str = "449415588c21780b8016dab8fe719afb0e97ba5b1866bf5df730c4b328cdec63";

fn sample(name: &str) -> String {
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

#[test]
fn a_cluster_key_of_version_1_is_read() {
    let key = Key::from_saved(&fs::read(sample("cluster-key-1.txt")).unwrap()).unwrap();
    assert_eq!(*key.to_hex(), CLUSTER_KEY);
}

/// The sample has the value `checkout`, the deletion of `banner`, and a clear of the cache `prices`.
#[cfg(unix)]
#[test]
fn a_snapshot_of_version_1_is_loaded_whole() {
    let folder = Folder::for_sockets("snapshot-1");
    let (store, key) = (folder.file("store"), folder.key("key"));
    fs::create_dir(&store).unwrap();
    fs::copy(sample("snapshot-1.bin"), format!("{store}/backup.snapshot")).unwrap();
    let args = ["--cluster", "shop", "--key-file", &key, "--join-timeout", "1ms", "--snapshots", &store];
    let node = crate::support::node::Node::start(&folder, "a", &args);
    assert_eq!(node.ask(&["state", "list"])["entries"], serde_json::json!([{ "key": "checkout", "value": "on" }]));
    node.ask(&["state", "flush"]);
    // The name is the state's digest, which also covers the deletion and the clear.
    assert!(fs::exists(format!("{store}/20ad796d9e3d0b40105aea2b2896145f.snapshot")).unwrap());
}

/// The base has the keys `large` and `banner`. The changes set `checkout` and delete `banner`.
#[cfg(unix)]
#[test]
fn a_snapshot_with_changes_and_fingerprints_is_loaded_whole() {
    let folder = Folder::for_sockets("snapshot-changes-1");
    unpack("snapshot-changes-1.tar.gz", folder.file(""));
    let (store, key) = (folder.file("store"), sample("cluster-key-1.txt"));
    let args = ["--cluster", "shop", "--key-file", &key, "--snapshots", &store];
    let node = crate::support::node::Node::start(&folder, "a", &args);
    let entries =
        serde_json::json!([{ "key": "checkout", "value": "on" }, { "key": "large", "value": "v".repeat(40_000) }]);
    assert_eq!(node.ask(&["state", "list"])["entries"], entries);
    assert!(!node.log().contains("another key"));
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

#[cfg(feature = "ssh")]
#[test]
fn an_ssh_host_key_of_version_1_has_its_fingerprint() {
    let folder = Folder::new("ssh-host-key-1");
    let guests = folder.file("guests");
    fs::write(&guests, "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAINttaoiBNGLdT1h7RqQIFCp/1FUuGE6Cxh+CVu5Jo56v").unwrap();

    let key = sample("ssh-host-key-1.txt");
    let chat = crate::support::chat::Chat::start(&["--ssh", "0", "--authorized-keys", &guests, "--host-key", &key]);
    let line = chat.stderr.find("SSH listens on");
    assert!(line.ends_with("SHA256:jBbQlm0KXgagmpvek916MtCMc95fEEuNgQIyp9tkVwA"), "{line}");
}
