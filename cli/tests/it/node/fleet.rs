//! Nodes that keep their ports and sockets across restarts.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use tokio::net::TcpSocket;

use super::client::send;
use crate::support::{
    DEADLINE, Folder,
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
        let reserve = |_| {
            let socket = TcpSocket::new_v4().expect("a socket");
            socket.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
            socket.set_reuseaddr(true).expect("the node can share it");
            socket
        };
        let folder = Folder::for_sockets(name);
        Self { key: folder.key("key"), folder, ports: (0..slots).map(reserve).collect() }
    }

    /// Starts a node whose seeds are the given slots. Flags in `args` override the cluster's name and key.
    pub(super) fn start(&self, slot: usize, seeds: &[usize], args: &[&str]) -> Node {
        let address = |slot: &usize| self.ports[*slot].local_addr().expect("it is bound").to_string();
        let mut command =
            crate::support::command(&["node", "--listen", &address(&slot), "--socket", &self.socket(slot)]);
        command.env("SEPTA_SEED", seeds.iter().map(address).collect::<Vec<_>>().join(","));
        // However slow the machine is, a node must not give up on the others.
        command.envs([("SEPTA_JOIN_TIMEOUT", "10m"), ("SEPTA_LEAVE_TIMEOUT", "10m")]);
        command.envs([("SEPTA_CLUSTER", "shop"), ("SEPTA_KEY_FILE", &self.key)]);
        Node::spawn(&self.folder, &slot.to_string(), command.args(args))
    }

    /// Works like [`start`](Self::start), and waits until the node is ready.
    #[track_caller]
    pub(super) fn join(&self, slot: usize, seeds: &[usize], args: &[&str]) -> Node {
        let node = self.start(slot, seeds, args);
        node.after("READY");
        node
    }

    pub(super) fn socket(&self, slot: usize) -> String {
        self.folder.file(&format!("{slot}.sock"))
    }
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
