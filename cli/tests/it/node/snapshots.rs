//! `--snapshots`: scenarios for any store, and their runs with a directory.

use std::{collections::BTreeMap, fs, os::unix::fs::PermissionsExt, path::PathBuf, process::Command};

use serde_json::{Value, json};

use super::{
    client::assert_fails,
    fleet::{Fleet, stop_all, wait_for_members},
};
use crate::support::{PROGRAM, node::Node};

/// A store of snapshots, as its operator sees it.
pub(super) trait Store {
    /// Makes a node use this store.
    fn configure<'c>(&self, node: &'c mut Command) -> &'c mut Command;
    fn objects(&self) -> BTreeMap<String, Vec<u8>>;
    fn put(&self, name: &str, content: &[u8]);
    fn set_reachable(&mut self, is_reachable: bool);
}

fn start(fleet: &Fleet, store: &impl Store, slot: usize, args: &[&str]) -> Node {
    fleet.spawn(slot, store.configure(&mut fleet.command(&[PROGRAM], slot, &[0])).args(args))
}

/// Checks the first response after the node is ready, so a state that arrives later does not count.
#[track_caller]
fn assert_state(node: &Node, keys: &[&str]) {
    let expected: Value = keys.iter().map(|key| json!({ "key": key, "value": "v" })).collect();
    assert_eq!(node.ask(&["state", "list"])["entries"], expected);
}

/// Checks that a node reports `words`, and serves nothing.
#[track_caller]
pub(super) fn assert_held_back(node: &Node, words: &str) {
    node.after(words);
    assert_fails(node.run(&["ready"]), 1, words);
    assert_fails(node.run(&["state", "list"]), 1, "not ready");
    assert_fails(node.run(&["state", "set", "early", "v"]), 1, "not ready");
    assert!(!node.log().contains("READY"));
}

pub(super) fn full_stop(fleet: &Fleet, store: &impl Store) {
    let start_with = |keys: &[&str]| {
        let nodes = [0, 1, 2].map(|slot| start(fleet, store, slot, &[]));
        nodes.iter().for_each(|node| assert_state(node, keys));
        wait_for_members(&nodes);
        nodes
    };
    let nodes = start_with(&[]);
    nodes[0].ask(&["state", "set", "deleted", "v"]);
    stop_all(nodes);
    let backup = store.objects();

    println!("all stop right after their writes, and an older snapshot revives no key");
    let nodes = start_with(&["deleted"]);
    assert!(nodes[0].after("snapshots loaded").ends_with("keys=1"));
    nodes[1].ask(&["state", "del", "deleted"]);
    nodes.iter().zip(["a", "b", "c"]).for_each(|(node, key)| drop(node.ask(&["state", "set", key, "v"])));
    stop_all(nodes);
    backup.iter().for_each(|(name, content)| store.put(name, content));
    let nodes = start_with(&["a", "b", "c"]);

    println!("all are killed right after a flush");
    nodes[2].ask(&["state", "del", "a"]);
    nodes[2].ask(&["state", "set", "flushed", "v"]);
    nodes[2].ask(&["state", "flush"]);
    drop(nodes);
    stop_all(start_with(&["b", "c", "flushed"]));
    assert_eq!(store.objects().len(), 1, "replaced snapshots are deleted");
}

pub(super) fn bad_store(fleet: &Fleet, store: &mut impl Store) {
    let mut node = start(fleet, store, 0, &[]);
    node.ask(&["state", "set", "k", "v"]);
    node.stop();
    let good = store.objects();
    // Not even a node that is told to run alone can start empty.
    let start_alone = |store: &_, cluster| start(fleet, store, 0, &["--join-timeout", "1ms", "--cluster", cluster]);

    let mut node = start_alone(store, "blog");
    assert_held_back(&node, "a cluster of another name");
    node.stop();
    assert_eq!(store.objects(), good);

    good.iter().for_each(|(name, content)| store.put(name, &content[..content.len() - 1]));
    let truncated = store.objects();
    let mut node = start_alone(store, "shop");
    assert_held_back(&node, "cut short");
    node.stop();
    let node = start_alone(store, "shop");
    assert_held_back(&node, "cut short");
    assert_eq!(store.objects(), truncated);
    good.iter().for_each(|(name, content)| store.put(name, content));
    assert_state(&node, &["k"]);

    println!("without its store, a running node fails to flush, and a new one waits");
    store.set_reachable(false);
    node.ask(&["state", "set", "unsaved", "v"]);
    assert_fails(node.run(&["state", "flush", "--timeout", "1m"]), 1, "cannot be loaded or saved");
    drop(node);
    let mut node = start_alone(store, "shop");
    assert_held_back(&node, "cannot be loaded or saved");
    store.set_reachable(true);
    assert_state(&node, &["k"]);
    node.stop();
    assert_eq!(store.objects(), good);
}

/// A directory whose parent stands for a volume.
struct Directory(PathBuf);

impl Directory {
    fn new(fleet: &Fleet) -> Self {
        fs::create_dir(fleet.folder.file("volume")).unwrap();
        Self(fleet.folder.file("volume/snapshots").into())
    }
}

impl Store for Directory {
    fn configure<'c>(&self, node: &'c mut Command) -> &'c mut Command {
        node.arg("--snapshots").arg(&self.0)
    }

    fn objects(&self) -> BTreeMap<String, Vec<u8>> {
        let names = fs::read_dir(&self.0).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        // A killed node can leave an unfinished file.
        let names = names.filter(|name| !name.ends_with(".snapshot-part"));
        names.map(|name| (name.clone(), fs::read(self.0.join(name)).unwrap())).collect()
    }

    fn put(&self, name: &str, content: &[u8]) {
        fs::write(self.0.join(name), content).unwrap();
    }

    fn set_reachable(&mut self, is_reachable: bool) {
        let volume = self.0.parent().unwrap();
        let away = volume.with_extension("unmounted");
        if is_reachable { fs::rename(away, volume) } else { fs::rename(volume, away) }.unwrap();
    }
}

#[test]
fn a_full_stop_keeps_the_state() {
    let fleet = Fleet::new("full-stop", 3);
    let store = Directory::new(&fleet);
    full_stop(&fleet, &store);
    for name in store.objects().keys() {
        assert_eq!(fs::metadata(store.0.join(name)).unwrap().permissions().mode() & 0o777, 0o600);
    }
}

#[test]
fn a_bad_store_keeps_a_node_from_being_ready_and_is_not_changed() {
    let fleet = Fleet::new("bad-store", 1);
    bad_store(&fleet, &mut Directory::new(&fleet));
}
