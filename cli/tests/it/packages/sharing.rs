//! Several processes with one home folder.

use super::person::{Person, at_once};

#[test]
fn commands_run_at_the_same_time_without_a_node() {
    let (alice, names) = (Person::new("alice"), ["a", "b", "c", "d", "e", "f"]);
    at_once(&names, |name| {
        alice.publish(&format!("{name}@1.0.0"), "");
        alice.ok(&format!("get {name}"));
    });
    assert_eq!(alice.list("get"), names.map(|name| format!("alice/{name}@1.0.0")));
}

#[test]
fn a_subscriber_hears_each_release_once_while_the_node_changes_hands() {
    let alice = Person::new("alice");
    alice.publish("before@1.0.0", "");
    let subscriber = alice.subscribe();
    alice.publish("a@1.0.0", "--copies 0");
    let node = alice.node("");
    alice.fails("node", "septa node is already running");
    alice.ok("ready");
    alice.publish("b@1.0.0", "");
    subscriber.hears(&["alice/a@1.0.0", "alice/b@1.0.0"]);
    subscriber.process.signal("STOP");
    drop(node);
    alice.publish("c@1.0.0", "--copies 0");
    subscriber.process.signal("CONT");
    subscriber.hears(&["alice/a@1.0.0", "alice/b@1.0.0", "alice/c@1.0.0"]);
    subscriber.stop();
}

#[test]
fn subscribers_leave_room_for_other_commands() {
    let alice = Person::new("alice");
    let _node = alice.node("");
    alice.publish("tool@1.0.0", "");
    let mut subscribers: Vec<_> = (0..16).map(|_| alice.subscribe()).collect();
    alice.fails("subscribe", "already has 16 subscriptions");
    subscribers.remove(0).stop();
    alice.ok("search");
    alice.subscribe();
}

#[test]
fn a_get_survives_the_end_of_the_node_that_it_waits_on() {
    let [alice, bob] = ["alice", "bob"].map(Person::new);
    let (origin, node) = (alice.node(""), bob.node(""));
    let published = alice.publish("tool@1.0.0", "");
    alice.ok("get tool");
    bob.write("septa.lock", alice.read("septa.lock"));
    // Its warning shows when the node has begun the fetch.
    alice.ok("yank tool@1.0.0");
    bob.follow(&published);
    origin.stop();
    let mut get = bob.spawn(bob.command("get"));
    get.wait_for("was yanked");
    node.stop();
    let _origin = alice.node("");
    assert!(get.process.wait().success());
    assert_eq!(bob.read("septa_packages/alice/tool@1.0.0/data"), "tool@1.0.0");
}
