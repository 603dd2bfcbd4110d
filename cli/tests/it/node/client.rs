//! Two ways to ask a node: by the program, and directly where thousands of processes would take too long.

use std::{
    io::{self, BufRead, BufReader, Write},
    os::unix::net::UnixStream,
    process::Output,
    time::Duration,
};

use serde_json::Value;

use crate::support::{Folder, node::Node, stderr, stdout};

/// Starts a cluster of one, and waits until it is ready.
pub(super) fn lone_node(folder: &Folder, args: &[&str]) -> Node {
    let own = ["--cluster", "shop", "--key-file", &folder.key("key"), "--join-timeout", "1ms"];
    let node = Node::start(folder, "a", &[&own, args].concat());
    node.after("READY");
    node
}

/// Returns what a successful command has printed.
#[track_caller]
pub(super) fn printed(output: Output) -> String {
    assert!(output.status.success(), "{output:?}");
    stdout(&output)
}

#[track_caller]
pub(super) fn assert_fails(output: Output, code: i32, words: &str) {
    assert!(output.status.code() == Some(code) && stderr(&output).contains(words), "{output:?}");
}

/// Sends one line to a control socket. A response that reports a failure is an error.
pub(super) fn send(socket: &str, line: &str, timeout: Duration) -> io::Result<Value> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(timeout))?;
    // The node may answer before it has read everything.
    let _ = stream.write_all(format!("{line}\n").as_bytes());
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line)?;
    let response: Value = serde_json::from_str(&line)?;
    if response["ok"] == true { Ok(response) } else { Err(io::Error::other(line)) }
}
