//! The control socket: its file and its limits.

use std::{
    fs,
    io::{ErrorKind, Read},
    os::unix::{
        fs::PermissionsExt,
        net::{UnixListener, UnixStream},
    },
};

use super::client::{assert_fails, printed, send};
use crate::support::{
    DEADLINE, Folder, Running, command,
    node::{Node, refused},
    septa,
};

#[test]
fn the_socket_is_private_and_taken_over_only_from_a_killed_node() {
    let folder = Folder::for_sockets("takeover");
    let first = Node::start(&folder, "a", &[]);
    let socket = first.socket.clone();
    assert_eq!(fs::metadata(&socket).unwrap().permissions().mode() & 0o777, 0o600);
    assert_fails(refused(&mut command(&["node", "--socket", &socket])), 1, "a running program uses the socket");
    printed(first.run(&["ready"]));
    drop(first);
    assert!(fs::exists(&socket).unwrap());
    assert_fails(septa(&["ready", "--socket", &socket]), 1, "check that septa node is running");
    let mut waiting = Running::start(&mut command(&["ready", "--wait", "--socket", &socket]));
    let _second = Node::start(&folder, "a", &[]);
    assert!(waiting.wait().success());
}

#[test]
fn a_node_that_is_still_starting_keeps_its_path() {
    let folder = Folder::for_sockets("lock");
    let lock = fs::File::create(folder.file("a.lock")).unwrap();
    lock.try_lock().unwrap();
    assert_fails(refused(&mut command(&["node", "--socket", &folder.file("a")])), 1, "a running program");
}

#[test]
fn files_and_sockets_of_others_are_left_alone() {
    let folder = Folder::for_sockets("others");
    let (key, other) = (folder.key("key"), folder.file("other"));
    let _listener = UnixListener::bind(&other).unwrap();
    let start = |socket: &str| refused(&mut command(&["node", "--socket", socket]));
    assert_fails(start(&key), 2, "is not a socket");
    assert_fails(start(&other), 1, "a running program");
    assert_fails(start(&folder.file(&"x".repeat(120))), 2, "too long");
    assert_fails(start(&folder.file("missing/a")), 2, "create the folder");
    assert_eq!(fs::read(key).unwrap().len(), 65);
    UnixStream::connect(other).unwrap();
}

#[test]
fn a_request_is_limited_in_length_and_must_be_known() {
    let folder = Folder::for_sockets("length");
    let node = Node::start(&folder, "a", &[]);
    let mut line = r#"{"command":"ready"}"#.to_owned();
    line += &" ".repeat((8 << 20) - 1 - line.len());
    send(&node.socket, &line, DEADLINE).unwrap();
    for (line, words) in [
        (line + " ", "exceeds"),
        (r#"{"command":"dance"}"#.to_owned(), "does not understand"),
        (format!("{:?}", "a".repeat(1000)), "aaa...aaa"),
        ("[".repeat((64 << 20) / 195), "does not understand"),
        ("[".repeat((64 << 20) / 195 + 1), "more than 64 MiB of memory"),
    ] {
        let error = send(&node.socket, &line, DEADLINE).unwrap_err();
        assert!(error.to_string().contains(words), "{error}");
    }
}

#[test]
fn a_client_past_the_limit_waits_until_a_silent_one_is_dropped() {
    let folder = Folder::for_sockets("silent");
    let node = Node::start(&folder, "a", &[]);
    let silent: Vec<_> = (0..32).map(|_| UnixStream::connect(&node.socket).unwrap()).collect();
    printed(node.run(&["ready"]));
    let is_open = |mut stream: &UnixStream| {
        stream.set_nonblocking(true).unwrap();
        stream.read(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    };
    assert!(!silent.iter().all(is_open));
}

#[test]
#[cfg(target_os = "linux")]
fn a_write_that_timed_out_during_a_pause_is_not_made_later() {
    let folder = Folder::for_sockets("late");
    let node = super::client::lone_node(&folder, &[]);
    node.pause();
    assert_fails(node.run(&["state", "set", "late", "1", "--timeout", "200ms"]), 1, "did not answer within 0.2 s");
    node.process.signal("CONT");
    node.ask(&["ready"]);
    assert_fails(node.run(&["state", "get", "late"]), 3, "no text");
}
