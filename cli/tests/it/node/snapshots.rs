//! `--snapshots`: scenarios for any store, and their runs with a directory.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::{Value, json};

use super::{
    client::assert_fails,
    fleet::{Fleet, stop_all, wait_for_members},
};
use crate::support::{PROGRAM, command_of, node::Node, released_program, stderr};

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
    node.ask(&["state", "set", "unsaved", "v", "--no-flush"]);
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
        fs::create_dir_all(fleet.folder.file("volume/snapshots")).unwrap();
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

#[cfg(target_os = "linux")]
#[test]
fn a_directory_that_vanishes_is_not_created_again() {
    let fleet = Fleet::new("vanishing", 1);
    let store = Directory::new(&fleet);
    let node = start(&fleet, &store, 0, &[]);
    node.ask(&["state", "set", "k", "v"]);
    let away = fleet.folder.file("away");
    fs::rename(&store.0, &away).unwrap();
    assert_fails(node.run(&["state", "flush"]), 1, "its volume is mounted");
    assert!(!store.0.exists());
    fs::rename(&away, &store.0).unwrap();
    node.ask(&["state", "flush"]);
    node.after("cluster problem resolved");

    println!("an empty directory in its place is the mount point of a volume that is gone");
    let mount_point = fleet.folder.file("mount point");
    fs::create_dir(&mount_point).unwrap();
    node.pause();
    fs::rename(&store.0, &away).unwrap();
    fs::rename(&mount_point, &store.0).unwrap();
    node.process.signal("CONT");
    for _ in 0..2 {
        assert_fails(node.run(&["state", "flush"]), 1, "another directory has taken its place");
    }
    assert!(store.objects().is_empty());
    node.ask(&["state", "export", store.0.join("backup.snapshot").to_str().unwrap()]);
    node.ask(&["state", "flush"]);
}

#[test]
fn a_store_without_the_state_never_looks_like_a_first_start() {
    let fleet = Fleet::new("misplaced", 2);
    let store = Directory::new(&fleet);
    fs::create_dir_all(store.0.join("backup")).unwrap();
    store.put("old.snapshot.gz", b"packed");
    let mut node = start(&fleet, &store, 0, &["--require-snapshot"]);
    assert_held_back(&node, r#"no state, only ["backup/", "old.snapshot.gz"]"#);
    assert_fails(node.run(&["ready"]), 1, "leave out --require-snapshot");
    node.stop();

    // The empty snapshot of the first run does not silence the second.
    for _ in 0..2 {
        let mut node = start(&fleet, &store, 0, &[]);
        node.after("the cluster starts without state");
        assert!(node.after("these were not loaded").contains("backup/"));
        node.stop();
    }

    assert_held_back(&start(&fleet, &store, 0, &["--require-snapshot"]), "the store has no state");

    let first = start(&fleet, &store, 0, &[]);
    first.ask(&["state", "set", "k", "v"]);
    let mistyped = Directory(fleet.folder.file("volume/snapshost").into());
    assert_held_back(&start(&fleet, &mistyped, 1, &[]), "create the directory");
    fs::create_dir(&mistyped.0).unwrap();
    assert_held_back(&start(&fleet, &mistyped, 1, &["--require-snapshot"]), "the store has no state");
    start(&fleet, &mistyped, 1, &[]).after("this member's store had none");
}

#[test]
fn another_key_is_told_and_the_advice_for_an_earlier_key_works() {
    let fleet = Fleet::new("other-key", 2);
    let (store, other_key) = (Directory::new(&fleet), fleet.folder.key("other-key"));
    let mut first = start(&fleet, &store, 0, &[]);
    first.ask(&["state", "set", "a", "v"]);
    let start_other = |args: &[&str]| {
        fleet.spawn(
            1,
            store.configure(&mut fleet.command(&[PROGRAM], 1, &[])).args(["--key-file", &other_key]).args(args),
        )
    };
    assert_held_back(&start_other(&[]), "--second-key-file");
    first.stop();
    assert_held_back(&start_other(&[]), "another key");
    assert_state(&start_other(&["--second-key-file", &fleet.folder.file("key")]), &["a"]);
}

#[test]
#[ignore = "needs the released program: .ci/run released-tests"]
fn the_released_program_shares_a_store_of_changes() {
    let fleet = Fleet::new("mixed-store", 2);
    let store = Directory::new(&fleet);
    let released = released_program();
    let start_old = |slot| fleet.spawn(slot, store.configure(&mut fleet.command(&[&released], slot, &[0])));
    let save = |node: &Node, args: &[&str]| {
        node.ask(args);
        node.ask(&["state", "flush"]);
    };

    let (new, old) = (start(&fleet, &store, 0, &[]), start_old(1));
    wait_for_members([&new, &old]);
    save(&old, &["state", "set", "large", &"v".repeat(40_000)]);
    save(&new, &["state", "set", "a", "v"]);
    save(&old, &["state", "set", "b", "v"]);
    drop(old);
    save(&new, &["state", "del", "large"]);
    drop(new);
    assert!(store.objects().keys().any(|name| name.contains("-since-")));
    assert_state(&start_old(0), &["a", "b"]);
    assert_state(&start(&fleet, &store, 0, &[]), &["a", "b"]);
}

/// Returns the commands of a section of the runbook, one script for each block.
fn runbook(section: &str) -> Vec<String> {
    let page = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/cli/runbook.md")).unwrap();
    let section = page.split("\n## ").find(|text| text.starts_with(section)).unwrap();
    section.split("```sh\n").skip(1).map(|block| block.split_once("```").unwrap().0.to_owned()).collect()
}

#[test]
fn the_runbook_restores_a_backup() {
    let fleet = Fleet::new("restore", 2);
    let store = Directory::new(&fleet);
    let [back_up, restore, check] = &runbook("The state must be restored")[..] else { panic!("three blocks") };
    let run = |script: &str| {
        let mut shell = command_of("sh", &["-ec", &format!("septa() {{ \"$PROGRAM\" \"$@\"; }}\n{script}")]);
        shell.env("PROGRAM", PROGRAM).env("SEPTA_SOCKET", fleet.socket(0)).env("STORE", store.0.join(""));
        let output = shell.current_dir(fleet.folder.file("")).output().unwrap();
        assert!(output.status.success(), "{script}: {}", stderr(&output));
    };

    let nodes = [0, 1].map(|slot| start(&fleet, &store, slot, &[]));
    ["deleted later", "kept"].into_iter().for_each(|key| drop(nodes[0].ask(&["state", "set", key, "v"])));
    run(back_up);
    wait_for_members(&nodes);
    nodes[1].ask(&["state", "del", "deleted later"]);
    nodes[1].ask(&["state", "set", "added later", "v"]);
    stop_all(nodes);

    run(restore);
    let nodes = [0, 1].map(|slot| start(&fleet, &store, slot, &["--require-snapshot"]));
    wait_for_members(&nodes);
    run(check);
    nodes.iter().for_each(|node| assert_state(node, &["deleted later", "kept"]));
    assert!(!store.0.join("backup.snapshot").exists());
}

#[test]
fn an_export_needs_no_store_and_replaces_only_a_backup() {
    let fleet = Fleet::new("export", 1);
    let node = fleet.join(0, &[], &[]);
    let file = fleet.folder.file("backup.snapshot");
    for key in ["a", "b"] {
        node.ask(&["state", "set", key, "v"]);
        node.ask(&["state", "export", &file]);
    }
    assert_eq!(node.ask(&["state", "export", &file])["keys"], 2);
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(node.run(&["state", "export", "-"]).stdout, fs::read(&file).unwrap());
    for other in [&fleet.key, &fleet.folder.file("")] {
        assert_fails(node.run(&["state", "export", other]), 1, "is no backup");
    }
    assert_fails(
        node.run(&["state", "export", &fleet.folder.file("missing/backup.snapshot")]),
        1,
        "there is no folder",
    );
}

#[test]
fn an_export_that_would_lose_data_needs_force() {
    let fleet = Fleet::new("export-loss", 3);
    let file = fleet.folder.file("backup.snapshot");
    let export = ["state", "export", &file];
    let first = fleet.join(0, &[], &[]);
    for key in ["a", "b"] {
        first.ask(&["state", "set", key, "v"]);
    }
    first.ask(&export);
    let backup = fs::read(&file).unwrap();

    let fresh = fleet.join(1, &[], &[]);
    assert_fails(fresh.run(&export), 1, "state is empty");
    assert!(stderr(&fresh.run(&["state", "export", "-"])).contains("holds no keys"));
    let other = fleet.join(2, &[], &["--cluster", "other"]);
    for key in ["a", "c", "d"] {
        fresh.ask(&["state", "set", key, "v"]);
        other.ask(&["state", "set", key, "v"]);
    }
    assert_fails(fresh.run(&export), 1, "lacks 1 of the 2 values");
    assert_fails(other.run(&export), 1, "of another name");
    assert_eq!(fs::read(&file).unwrap(), backup);

    println!("a deletion is no loss, unless it leaves nothing");
    first.ask(&["state", "del", "a"]);
    assert_eq!(first.ask(&export)["keys"], 1);
    first.ask(&["state", "del", "b"]);
    assert_fails(first.run(&export), 1, "--force");
    assert_eq!(first.ask(&["state", "export", &file, "--force"])["keys"], 0);
    assert_fails(first.run(&["state", "export", &fleet.key, "--force"]), 1, "is no backup");
}

#[test]
fn the_last_member_keeps_a_deletion_that_it_cannot_save() {
    let fleet = Fleet::new("last-deletion", 1);
    let node = fleet.join(0, &[], &[]);
    node.ask(&["state", "del", "token"]);
    assert_fails(node.run(&["leave"]), 1, "this is the last member");
}

#[test]
fn a_store_must_exist_and_has_each_write_when_its_command_returns() {
    let fleet = Fleet::new("durable-write", 1);
    let folder = crate::support::Folder::new("durable-store");
    let store = folder.file("store");
    let start = || fleet.spawn(0, fleet.command(&[PROGRAM], 0, &[0]).args(["--snapshots", &store]));

    let node = start();
    assert_held_back(&node, "create the directory");
    assert!(!Path::new(&store).exists());
    fs::create_dir(&store).unwrap();
    node.after("READY");

    node.ask(&["state", "set", "kept", "v"]);
    node.ask(&["state", "set", "deleted", "v"]);
    node.ask(&["state", "del", "deleted"]);
    drop(node);
    assert_state(&start(), &["kept"]);
}
