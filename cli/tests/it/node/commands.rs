//! Each command against one node.

use std::{
    fs::{self, File},
    os::unix::fs::PermissionsExt,
};

use serde_json::json;

use super::client::{assert_fails, lone_node, printed};
use crate::support::{
    Folder, Listen, command,
    node::{Node, eventually},
    septa,
};

#[test]
fn a_new_key_is_random_private_and_never_overwritten() {
    let folder = Folder::new("key-new");
    let (one, other) = (folder.key("one"), folder.key("other"));
    let key = fs::read(&one).unwrap();
    assert_ne!(key, fs::read(other).unwrap());
    assert_eq!(fs::metadata(&one).unwrap().permissions().mode() & 0o777, 0o600);
    assert_fails(septa(&["key", "new", "--out", &one]), 1, "never overwritten");
    assert_eq!(fs::read(one).unwrap(), key);
}

#[test]
fn members_are_a_table_or_json() {
    let folder = Folder::for_sockets("members");
    let node = lone_node(&folder, &["--zone", "east", "--meta", "role=web\u{1b}[2J"]);
    let table = printed(node.run(&["members"]));
    let rows: Vec<Vec<_>> = table.lines().map(|line| line.split_whitespace().collect()).collect();
    let version = concat!("septa/", env!("CARGO_PKG_VERSION"));
    assert_eq!(rows[0], ["PEER", "STATUS", "ADDRESS", "ZONE", "VERSION", "META"]);
    assert_eq!(rows[1..], [[node.peer(), "active", "local", "east", version, r"role=web\u{1b}[2J"]]);
    assert_eq!(node.ask(&["members"])["members"][0]["meta"], json!({ "role": "web\u{1b}[2J" }));
}

#[test]
fn state_is_set_listed_and_deleted() {
    let folder = Folder::for_sockets("state");
    let node = lone_node(&folder, &[]);
    for (key, value) in [("a/lines", "one\n\ttwo"), ("a/number", "-5"), ("empty", "")] {
        assert_eq!(printed(node.run(&["state", "set", key, value])), "");
        assert_eq!(printed(node.run(&["state", "get", key])), format!("{value}\n"));
        assert_eq!(node.ask(&["state", "get", key]), json!({ "ok": true, "key": key, "value": value }));
    }
    assert_eq!(printed(node.run(&["state", "list", "a/"])), "KEY       VALUE\na/lines   one\\n\\ttwo\na/number  -5\n");
    node.ask(&["state", "del", "empty"]);
    assert_fails(node.run(&["state", "get", "empty"]), 3, "no text for empty");
    assert_fails(node.run(&["state", "set", "large", &"x".repeat(70_000)]), 1, "at most");
    assert_fails(node.run(&["state", "flush"]), 1, "--snapshots");
}

#[test]
fn cache_entries_are_counted_deleted_cleared_and_expire() {
    let folder = Folder::for_sockets("cache");
    let node = lone_node(&folder, &[]);
    let assert_miss = |key| assert_fails(node.run(&["cache", "get", key]), 3, "has no text");
    node.ask(&["cache", "put", "a", "1"]);
    node.ask(&["cache", "put", "b", "2"]);
    node.ask(&["cache", "put", "c", "3", "--cache", "prices"]);
    assert_eq!(printed(node.run(&["cache", "get", "a"])), "1\n");
    assert_miss("c");
    assert_miss("d");
    let stats = node.ask(&["cache", "stats"]);
    assert_eq!([&stats["hits"], &stats["misses"], &stats["entries"]], [1, 2, 3]);
    assert!(printed(node.run(&["cache", "stats"])).lines().any(|line| line.split_whitespace().eq(["misses", "2"])));
    node.ask(&["cache", "del", "a"]);
    assert_miss("a");
    node.ask(&["cache", "clear"]);
    assert_miss("b");
    assert_eq!(node.ask(&["cache", "--cache", "prices", "get", "c"])["value"], "3");
    node.ask(&["cache", "put", "brief", "4", "--ttl", "50ms"]);
    eventually("expiry", || {
        node.run(&["cache", "get", "brief"]).status.code().filter(|code| *code == 3).ok_or("a hit")
    });
}

#[test]
fn a_value_can_come_from_standard_input() {
    let folder = Folder::for_sockets("stdin");
    let (node, file) = (lone_node(&folder, &[]), folder.file("value"));
    let put = |value: &[u8]| {
        fs::write(&file, value).unwrap();
        command(&["cache", "put", "k", "-", "--socket", &node.socket])
            .stdin(File::open(&file).unwrap())
            .output()
            .unwrap()
    };
    let value = "ü\r\n".repeat(200_000);
    printed(put(value.as_bytes()));
    assert_fails(put(b"\xff"), 1, "not UTF-8");
    assert_fails(put(&vec![b'x'; 9 << 20]), 1, "longer than");
    assert!(printed(node.run(&["cache", "get", "k"])) == value + "\n");
}

#[test]
fn a_node_that_has_left_is_not_ready_and_runs_until_sigterm() {
    let folder = Folder::for_sockets("leave");
    let mut node = lone_node(&folder, &[]);
    assert_eq!(printed(node.run(&["ready"])), "ready\n");
    // Kubernetes may run a hook twice.
    printed(node.run(&["leave"]));
    printed(node.run(&["leave"]));
    assert_fails(node.run(&["ready"]), 1, "has left");
    assert_fails(node.run(&["state", "set", "k", "v"]), 1, "has left");
    node.stop();
    assert!(!fs::exists(&node.socket).unwrap());
}

#[test]
fn the_last_member_keeps_its_data_on_leave_and_warns_of_the_loss_on_sigterm() {
    let folder = Folder::for_sockets("last");
    let mut node = lone_node(&folder, &["--log", "off"]);
    node.ask(&["state", "set", "k", "v"]);
    assert_fails(node.run(&["leave"]), 1, "the last member");
    assert_eq!(printed(node.run(&["state", "get", "k"])), "v\n");
    node.stop();
    node.after("were not handed off");
}

#[test]
fn a_full_state_is_reported_with_the_setting_that_raises_its_limit() {
    let folder = Folder::for_sockets("full");
    let node = lone_node(&folder, &["--state-memory", "64k", "--state-keys", "2"]);
    let set = |key, len| node.run(&["state", "set", key, &"x".repeat(len)]);
    printed(set("a", 60_000));
    assert_fails(set("b", 10_000), 1, "raise --state-memory");
    assert!(node.after("the state is full").contains("raise --state-memory"));
    let ready = node.run(&["ready"]);
    assert!(
        ready.status.success() && String::from_utf8_lossy(&ready.stderr).contains("the state is full"),
        "{ready:?}"
    );
    node.ask(&["state", "del", "a"]);
    node.after("resolved");
    printed(set("b", 1));
    assert_fails(set("c", 1), 1, "raise --state-keys");
}

#[test]
fn a_node_announces_what_it_is_told() {
    let folder = Folder::for_sockets("announce");
    let node = lone_node(&folder, &["--announce", "127.0.0.9:4001", "--announce", "/dns4/localhost/tcp/4002"]);
    let identified = printed(septa(&["identify", &node.address]));
    assert!(
        ["/ip4/127.0.0.9/tcp/4001", "/ip4/127.0.0.1/tcp/4002"].iter().all(|it| identified.contains(it)),
        "{identified}"
    );
}

#[test]
fn a_plain_node_answers_pings_and_keeps_its_seeds() {
    let (folder, seed) = (Folder::for_sockets("plain"), Listen::start(&[]));
    let mut node = Node::start(&folder, "a", &["--seed", &seed.address]);
    node.after("established");
    printed(septa(&["ping", &node.address, "--count", "1"]));
    printed(node.run(&["ready"]));
    assert_fails(node.run(&["members"]), 1, "--cluster");
    assert!(printed(node.run(&["leave"])).starts_with("the node is in no cluster"));
    node.stop();
}
