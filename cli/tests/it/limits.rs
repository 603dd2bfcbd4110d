//! The options that limit connections and the address book.

use std::fs;

use septa_core::testing::identity;
use serde_json::json;

use crate::support::{
    Folder, Listen, PROGRAM, command, command_of,
    node::{Node, refused},
    septa, stderr,
};

/// Each command and role that serves peers.
const SERVERS: [&str; 5] = [
    "listen",
    "relay --identity relay.key",
    "node",
    "node --home home",
    "node --cluster shop --key-file key --max-members 1",
];

/// Starts a command in `folder`, on loopback and with the socket `a.sock`.
fn start(folder: &Folder, line: &str) -> Node {
    let mut command = command(&Vec::from_iter(line.split(' ')));
    command.args(["--listen", "/ip4/127.0.0.1/tcp/0", "--socket", "a.sock", "--log", "info"]);
    Node::spawn(folder, "a", command.current_dir(folder.file("")))
}

/// Starts a client that stays connected.
fn connect(server: &Node) -> Listen {
    let mut client = Listen::start(&["--listen", "127.0.0.1:0", "--peer", &server.address]);
    client.lines.after("identified ");
    client
}

fn is_admitted(server: &Node) -> bool {
    septa(&["ping", &server.address, "--count", "1", "--timeout", "5s"]).status.success()
}

#[track_caller]
fn assert_full(server: &Node, limit: &str, max: usize) {
    let report = server.ask(&["inspect", "--interval", "1ms"]);
    let expected = json!({ "limit": limit, "used": max, "max": max });
    assert!(report["limits"].as_array().unwrap().contains(&expected), "{report}");
}

#[test]
fn every_server_takes_the_limits() {
    let folder = Folder::for_sockets("limits-servers");
    folder.key("key");
    for line in SERVERS {
        let mut server = start(&folder, &format!("{line} --max-connections 1"));
        let _client = connect(&server);
        assert_full(&server, "max_connections", 1);
        assert_full(&server, "max_inbound", 1);
        server.stop();
    }
}

#[test]
fn a_full_node_names_the_option_that_admits_more() {
    let folder = Folder::for_sockets("limits-advice");
    fs::write(folder.file("node.toml"), "max_inbound = 1").unwrap();
    let mut server = start(&folder, "node --config node.toml");
    let _client = connect(&server);
    assert!(!is_admitted(&server));
    assert!(server.after("limit reached").contains("raise --max-inbound"));
    server.stop();

    // This is above the default of --max-connections, which must follow.
    let server = start(&folder, "node --config node.toml --max-inbound 2000");
    let _client = connect(&server);
    assert!(is_admitted(&server));
}

#[test]
fn a_stored_book_is_read_with_the_chosen_limit() {
    let folder = Folder::for_sockets("limits-book");
    let mut book = String::from("{\"version\":2}\n");
    for number in 1..=5 {
        let peer = identity(number).peer_id().to_string();
        book += &format!("{}\n", json!({ "peer": peer, "intent": "dormant", "last_seen": 1_700_000_000 }));
    }
    book += "{\"passed\":{\"secs\":0,\"nanos\":0},\"saved\":0}\n";
    fs::write(folder.file("book"), book).unwrap();

    assert_full(&start(&folder, "listen --book book --book-peers 3"), "book.max_peers", 3);
}

#[test]
fn limits_that_cannot_work_are_refused() {
    let folder = Folder::for_sockets("limits-mistakes");
    folder.key("key");
    for (line, expected) in [
        ("listen --max-connections 0", "from 1 to 1000000"),
        ("listen --book-memory 64", "at least 64k"),
        ("listen --book book --book-peers 200001", "at most 200000"),
        ("relay --identity relay.key --max-connections 5 --max-inbound 6", "6 exceeds --max-connections 5"),
        ("node --socket a --max-connections 5 --max-inbound 6", "6 exceeds --max-connections 5"),
        ("node --home home --book-memory 1G", "at most 128M"),
        ("node --cluster shop --key-file key --max-connections 40", "too few for 64 members"),
    ] {
        let mut command = command(&Vec::from_iter(line.split(' ')));
        let output = refused(command.args(["--listen", "127.0.0.1:0"]).current_dir(folder.file("")));
        assert_eq!(output.status.code(), Some(2), "{line}");
        assert!(stderr(&output).contains(expected), "{line}: {}", stderr(&output));
    }
}

#[test]
fn more_connections_than_open_files_cause_a_warning() {
    let folder = Folder::for_sockets("limits-files");
    let mut shell = command_of("sh", &["-c", "ulimit -n 256 && exec \"$0\" node --socket a.sock", PROGRAM]);
    let node = Node::spawn(&folder, "a", shell.env("SEPTA_MAX_CONNECTIONS", "5000").current_dir(folder.file("")));
    assert!(node.after("5000 connections").contains("this process can have 256"));
}
