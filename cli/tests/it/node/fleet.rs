//! Nodes that keep their ports and sockets across restarts.

use std::{collections::BTreeSet, process::Command};

use serde_json::{Value, json};
use tokio::net::TcpSocket;

use super::client::send;
use crate::support::{
    DEADLINE, Folder, PROGRAM, command_of,
    node::{Node, eventually},
};

/// Numbered slots for nodes.
pub(super) struct Fleet {
    pub(super) folder: Folder,
    pub(super) key: String,
    /// Bound but not listening. Members redial a stopped node, so no other program must get its port.
    ports: Vec<TcpSocket>,
}

impl Fleet {
    pub(super) fn new(name: &str, slots: usize) -> Self {
        let folder = Folder::for_sockets(name);
        Self { key: folder.key("key"), folder, ports: (0..slots).map(|_| reserve_port()).collect() }
    }

    /// Starts a node whose seeds are the given slots. Flags in `args` override the cluster's name and key.
    pub(super) fn start(&self, slot: usize, seeds: &[usize], args: &[&str]) -> Node {
        self.spawn(slot, self.command(&[PROGRAM], slot, seeds).args(args))
    }

    /// Returns the command of a node, for [`spawn`](Self::spawn). `program` has the words before `node`.
    pub(super) fn command(&self, program: &[&str], slot: usize, seeds: &[usize]) -> Command {
        let address = |slot: &usize| self.ports[*slot].local_addr().expect("it is bound").to_string();
        let mut command = command_of(program[0], &program[1..]);
        command.args(["node", "--listen", &address(&slot), "--socket", &self.socket(slot)]);
        command.env("SEPTA_SEED", seeds.iter().map(address).collect::<Vec<_>>().join(","));
        // However slow the machine is, a node must not give up on the others.
        command.envs([("SEPTA_JOIN_TIMEOUT", "10m"), ("SEPTA_LEAVE_TIMEOUT", "10m")]);
        command.envs([("SEPTA_CLUSTER", "shop"), ("SEPTA_KEY_FILE", &self.key)]);
        command
    }

    pub(super) fn spawn(&self, slot: usize, command: &mut Command) -> Node {
        Node::spawn(&self.folder, &slot.to_string(), command)
    }

    /// Works like [`start`](Self::start), and waits until the node is ready.
    #[track_caller]
    pub(super) fn join(&self, slot: usize, seeds: &[usize], args: &[&str]) -> Node {
        let node = self.start(slot, seeds, args);
        node.after("READY");
        node
    }

    pub(super) fn slots(&self) -> usize {
        self.ports.len()
    }

    pub(super) fn socket(&self, slot: usize) -> String {
        self.folder.file(&format!("{slot}.sock"))
    }
}

/// Binds a loopback port, on which a process of the test can still listen.
pub(super) fn reserve_port() -> TcpSocket {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
    socket.set_reuseaddr(true).expect("the process can share it");
    socket
}

/// Sends SIGTERM to all nodes at once, and waits for their graceful ends.
pub(super) fn stop_all(nodes: impl IntoIterator<Item = Node>) {
    let mut nodes = Vec::from_iter(nodes);
    nodes.iter().for_each(|node| node.process.signal("TERM"));
    nodes.iter_mut().for_each(|node| assert_eq!(node.process.wait().code(), Some(0), "{}", node.socket));
}

/// Waits until the caches have settled with this many entries in all.
#[track_caller]
pub(super) fn wait_for_copies<'a>(nodes: impl IntoIterator<Item = &'a Node> + Clone, expected: usize) {
    eventually(&format!("{expected} copies"), || {
        let stats = nodes.clone().into_iter().map(|node| query(node, json!({ "command": "cache-stats" })));
        let stats = Vec::from_iter(stats);
        let copies: u64 = stats.iter().map(|stats| stats["entries"].as_u64().expect("a number")).sum();
        let is_settled = stats.iter().all(|stats| stats["settled"] == true);
        if is_settled && copies == expected as u64 { Ok(()) } else { Err((copies, is_settled)) }
    });
}

/// Repeats a request until the node answers it.
#[track_caller]
pub(super) fn query(node: &Node, request: Value) -> Value {
    let line = request.to_string();
    eventually(&line, || send(&node.socket, &line, DEADLINE))
}

/// Waits until each of the nodes sees exactly these nodes, all active.
#[track_caller]
pub(super) fn wait_for_members<'a>(nodes: impl IntoIterator<Item = &'a Node> + Clone) {
    let expected: BTreeSet<_> =
        nodes.clone().into_iter().map(|node| json!([node.peer(), "active"]).to_string()).collect();
    for node in nodes {
        eventually(&format!("{} members at {}", expected.len(), node.socket), || {
            let response = query(node, json!({ "command": "members" }));
            let members = response["members"].as_array().expect("a list").iter();
            let seen: BTreeSet<_> =
                members.map(|member| json!([member["peer"], member["status"]]).to_string()).collect();
            if seen == expected { Ok(()) } else { Err(seen) }
        });
    }
}
