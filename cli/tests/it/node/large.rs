//! More than 64 members, and the way there from the released program.

use std::time::Duration;

use serde_json::json;

use super::{
    fleet::{Fleet, query, stop_all, wait_for_members},
    load::{Nodes, under_load},
    topics::{Follower, publish},
};
use crate::support::{
    PROGRAM,
    node::{Node, eventually},
    released_program,
};

const SEEDS: &[usize] = &[0, 1, 2];

fn start_many(fleet: &Fleet, count: usize) -> Vec<Node> {
    // So many unoptimised nodes can fill two cores. They must not starve the test, nor switch between threads.
    let start = |slot| {
        let mut command = fleet.command(&["nice", PROGRAM], slot, SEEDS);
        fleet.spawn(slot, command.args(["--max-members", "100"]).env("TOKIO_WORKER_THREADS", "1"))
    };
    let mut nodes = Vec::new();
    // In waves, because all handshakes together take more processor time than one deadline allows.
    for first in (0..count).step_by(8) {
        nodes.extend((first..count).take(8).map(start));
        nodes[first..].iter().for_each(|node| drop(node.after("READY")));
        println!("{} members are ready", nodes.len());
    }
    wait_for_members(&nodes);
    nodes
}

#[test]
#[ignore = "needs the machine to itself: .ci/run eighty"]
fn eighty_members_agree() {
    let fleet = Fleet::new("eighty", 80);
    let mut nodes = start_many(&fleet, 80);

    println!("messages of a topic reach members that are no neighbours of their sender");
    let followers = Vec::from_iter(nodes.iter().step_by(8).map(|node| Follower::start(node, 2)));
    let sent = ["one", "two"].map(|text| publish(&nodes[79], text));
    followers.into_iter().for_each(|follower| assert_eq!(follower.finish(), sent));

    println!("each member writes to the state and to the cache");
    let (mut keys, ttl) = (Vec::from_iter(nodes.iter().map(|node| node.peer().to_owned())), Duration::from_secs(3600));
    keys.sort();
    for (node, key) in nodes.iter().zip(&keys) {
        query(node, json!({ "command": "state-set", "key": key, "value": key }));
        query(node, json!({ "command": "cache-put", "cache": "c", "key": key, "value": key, "ttl": ttl }));
    }
    let state = json!(Vec::from_iter(keys.iter().map(|key| json!({ "key": key, "value": key }))));
    let check = |nodes: &[Node]| {
        for (node, key) in nodes.iter().rev().cycle().zip(&keys) {
            let entries = || query(node, json!({ "command": "state-list", "prefix": "" }))["entries"].take();
            eventually("the whole state", || (entries() == state).then_some(()).ok_or(&node.socket));
            assert_eq!(query(node, json!({ "command": "cache-get", "cache": "c", "key": key }))["value"], *key);
        }
    };
    check(&nodes);

    println!("a killed member vanishes, and its keys do not");
    nodes.remove(40);
    wait_for_members(&nodes);
    check(&nodes);

    // In a mesh, the links alone would take 78 sockets. At this size, most members still share a segment.
    let sockets = eventually("fewer links than a mesh", || {
        let mean = nodes.iter().map(|node| node.process.sockets()).sum::<usize>() / nodes.len();
        if mean < 78 { Ok(mean) } else { Err(mean) }
    });
    println!("a member has {sockets} sockets on average; all stop at once");
    stop_all(nodes);
}

#[test]
#[ignore = "needs the released program: .ci/run released-tests"]
fn the_released_program_is_updated_member_by_member_without_a_loss() {
    let fleet = &Fleet::new("update", 5);
    let start_released = |slot| fleet.spawn(slot, &mut fleet.command(&[&released_program()], slot, SEEDS));
    let mut nodes: Nodes = (0..5).map(|slot| (slot, start_released(slot))).collect();
    wait_for_members(nodes.values());
    under_load(fleet, |clients| {
        for slot in 0..5 {
            clients.check(&nodes, if slot == 0 { 2 } else { 3 });
            nodes.remove(&slot).unwrap().stop();
            nodes.insert(slot, fleet.join(slot, SEEDS, &["--owners", "3", "--max-members", "100"]));
        }
        clients.check(&nodes, 3);
    });
    stop_all(nodes.into_values());
}
