//! Nodes that must stay out of a cluster, and changes of members that must lose nothing.

use serde_json::json;

use super::{
    client::{assert_fails, printed},
    fleet::{Fleet, wait_for_members},
};
use crate::support::{
    node::{Node, eventually},
    stderr,
};

/// Checks that both ends explain a refusal, and that the cluster is unchanged.
fn assert_kept_out(fleet: &Fleet, args: &[&str], words: &str) {
    let member = fleet.join(0, &[], &[]);
    let mut stranger = fleet.start(1, &[0], args);
    member.after(words);
    stranger.after(words);
    assert_fails(stranger.run(&["ready"]), 1, "not ready");
    assert_fails(stranger.run(&["state", "set", "k", "v"]), 1, "not ready");
    wait_for_members([&member]);
    stranger.stop();
    assert_eq!(stranger.log().lines().filter(|line| line.contains("WARN") && line.contains(words)).count(), 1);
}

#[test]
fn a_wrong_key_is_named_on_both_ends() {
    let fleet = Fleet::new("wrong-key", 2);
    assert_kept_out(&fleet, &["--key-file", &fleet.folder.key("other")], "another key");
}

#[test]
fn another_cluster_is_named_on_both_ends() {
    let words = "another cluster; check its address, and the cluster's name";
    assert_kept_out(&Fleet::new("other-cluster", 2), &["--cluster", "blog"], words);
}

#[test]
fn a_second_node_with_one_identity_file_stays_out_and_says_why() {
    let fleet = Fleet::new("twins", 3);
    let args = ["--identity", &fleet.folder.identity("identity")];
    let first = fleet.join(0, &[], &args);
    let other = fleet.join(1, &[0], &[]);
    // The twin meets the first node itself, and then only a third one. If that drops it as a duplicate
    // connection, the twin reports it after the join timeout.
    for seed in [0, 1] {
        let mut twin = fleet.start(2, &[seed], &[args, ["--join-timeout", "10s"]].concat());
        twin.after("identity file");
        eventually("the reason", || stderr(&twin.run(&["ready"])).find("identity file").ok_or("ready, or another"));
        twin.stop();
        wait_for_members([&first, &other]);
    }
}

#[test]
fn a_missing_seed_is_reported_once_and_so_is_its_return() {
    let fleet = Fleet::new("late-seed", 2);
    let mut early = fleet.join(0, &[1], &["--join-timeout", "200ms"]);
    early.after("runs alone");
    assert!(stderr(&early.run(&["members"])).contains("runs alone"));
    let seed = fleet.join(1, &[], &[]);
    wait_for_members([&early, &seed]);
    early.after("resolved");
    assert_eq!(early.ask(&["members"])["problems"], json!([]));
    early.stop();
    assert_eq!(early.log().matches("runs alone").count(), 2);
}

fn write(node: &Node) {
    node.ask(&["cache", "put", "sku-1", "9.99"]);
    node.ask(&["state", "set", "checkout", "on"]);
}

fn assert_written(node: &Node) {
    assert_eq!(node.ask(&["cache", "get", "sku-1"])["value"], "9.99");
    assert_eq!(node.ask(&["state", "get", "checkout"])["value"], "on");
}

#[test]
fn the_printed_address_stays_a_seed_when_its_node_restarts() {
    let fleet = Fleet::new("printed", 0);
    let start = |name, args: &[&str]| {
        let node = Node::start(&fleet.folder, name, &[&["--cluster", "shop", "--key-file", &fleet.key], args].concat());
        node.after("READY");
        node
    };
    let mut seed = start("a", &["--join-timeout", "1ms"]);
    let mut other = start("b", &["--seed", &seed.address]);
    write(&other);
    seed.stop();
    let seed = start("a", &[]);
    other.stop();
    assert_written(&seed);
}

#[test]
fn the_key_is_changed_in_two_rounds_without_a_loss() {
    let fleet = Fleet::new("rotation", 4);
    let new = fleet.folder.key("new");
    let mut nodes = [0, 1, 2].map(|slot| fleet.join(slot, &[0], &[]));
    write(&nodes[0]);
    for args in [["--second-key-file", &new], ["--key-file", &new]] {
        for (slot, node) in nodes.iter_mut().enumerate() {
            node.stop();
            *node = fleet.join(slot, &[0, 1, 2], &args);
        }
    }
    wait_for_members(&nodes);
    nodes.iter().for_each(assert_written);
    fleet.start(3, &[0], &[]).after("another key");
}

#[test]
fn after_leave_or_sigterm_the_last_member_has_everything() {
    let fleet = Fleet::new("hand-off", 4);
    let [last, hooked, mut second, mut third] = [0, 1, 2, 3].map(|slot| fleet.join(slot, &[0], &[]));
    // A key has no copy on the last member with a chance of one half.
    let keys: Vec<_> = (0..20).map(|key| key.to_string()).collect();
    keys.iter().for_each(|key| drop(last.ask(&["cache", "put", key, "v"])));
    second.process.signal("TERM");
    third.process.signal("TERM");
    printed(hooked.run(&["leave"]));
    drop(hooked);
    assert!(second.process.wait().success() && third.process.wait().success());
    keys.iter().for_each(|key| assert_eq!(last.ask(&["cache", "get", key])["value"], "v"));
}

#[test]
fn a_hand_off_that_runs_out_of_time_is_a_failure() {
    let fleet = Fleet::new("hasty", 2);
    let mut hasty = fleet.join(0, &[], &["--leave-timeout", "100ms"]);
    let paused = fleet.join(1, &[0], &[]);
    write(&hasty);
    paused.pause();
    hasty.process.signal("TERM");
    assert_eq!(hasty.process.wait().code(), Some(1));
    hasty.after("--leave-timeout");
}
