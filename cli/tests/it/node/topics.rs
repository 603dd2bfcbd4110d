//! `septa topic`.

use serde_json::{Value, json};

use super::{
    client::{assert_fails, printed},
    fleet::{Fleet, wait_for_members},
};
use crate::support::{Reader, Running, command, json_lines, node::Node};

/// A running `septa topic follow news`. Its output must fit into a pipe.
pub(super) struct Follower(Running, Reader);

impl Follower {
    /// Returns once the node has the subscription, because there is no replay.
    pub(super) fn start(node: &Node, count: usize) -> Self {
        let (mut lines, stdout) = Reader::new();
        let args = ["topic", "follow", "news", "--json", "--timeout", "1m", "--count", &count.to_string()];
        let process = Running::start(command(&args).args(["--socket", &node.socket]).stdout(stdout));
        assert_eq!(json_lines(&lines.line()), [json!({ "event": "following" })]);
        Self(process, lines)
    }

    /// Waits for the last message, and returns all events.
    pub(super) fn finish(mut self) -> Vec<Value> {
        let (status, output) = (self.0.wait(), self.1.rest());
        assert!(status.success(), "{status}: {output}");
        json_lines(&output)
    }
}

/// Publishes a message, and returns the event that followers should print.
pub(super) fn publish(node: &Node, text: &str) -> Value {
    printed(node.run(&["topic", "publish", "news", text, "--timeout", "1m"]));
    json!({ "event": "message", "from": node.peer(), "value": text })
}

#[test]
fn messages_reach_followers_on_all_members_in_order() {
    let fleet = Fleet::new("topics", 3);
    let nodes = [0, 1, 2].map(|slot| fleet.join(slot, &[0], &[]));
    wait_for_members(&nodes);
    let followers = nodes.each_ref().map(|node| Follower::start(node, 30));
    printed(nodes[0].run(&["topic", "publish", "weather", "of another topic"]));
    assert_fails(nodes[0].run(&["topic", "publish", "news", &"x".repeat(70_000)]), 1, "at most");
    let sent = Vec::from_iter((0..30).map(|number| publish(&nodes[number % 3], &format!("Zürich\n{number}"))));
    // Only each sender's order is promised, which a stable sort keeps.
    let by_sender = |mut events: Vec<Value>| {
        events.sort_by_key(|event| event["from"].to_string());
        events
    };
    for follower in followers {
        assert_eq!(by_sender(follower.finish()), by_sender(sent.clone()));
    }
}

#[test]
fn a_follower_fails_when_its_node_stops() {
    let fleet = Fleet::new("follower", 1);
    let mut node = fleet.join(0, &[0], &[]);
    let mut follower = Follower::start(&node, 1);
    node.stop();
    assert_eq!(follower.0.wait().code(), Some(1));
}
