//! The HTTP pages and the log of `septa node`.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
};

use crate::support::{
    DEADLINE, Folder, json_lines,
    node::{Node, eventually},
};

fn start(folder: &Folder, name: &str, args: &[&str]) -> Node {
    Node::start(folder, name, &[&["--listen", "/ip4/127.0.0.1/tcp/0", "--http", "0"], args].concat())
}

/// Waits until a page has this status and contains `text`. Returns its body.
#[track_caller]
fn page(node: &Node, path: &str, status: &str, text: &str) -> String {
    eventually(text, || {
        let (mut socket, mut answer) = (TcpStream::connect(node.after("HTTP ")).unwrap(), String::new());
        socket.set_read_timeout(Some(DEADLINE)).unwrap();
        write!(socket, "GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n").unwrap();
        socket.read_to_string(&mut answer).unwrap();
        match answer.split_once("\r\n\r\n") {
            Some((head, body)) if &head[9..12] == status && answer.contains(text) => Ok(body.to_owned()),
            _ => Err(answer),
        }
    })
}

#[test]
fn a_plain_node_serves_its_pages_on_loopback() {
    let folder = Folder::for_sockets("pages");
    let mut node = start(&folder, "plain", &[]);
    assert!(node.after("HTTP ").starts_with("127.0.0.1:"));
    assert_eq!(page(&node, "/ready", "200", "text/plain"), "ready\n");
    assert_eq!(json_lines(&page(&node, "/health/", "200", "application/json"))[0]["is_healthy"], true);
    let metrics = page(&node, "/metrics", "200", "application/openmetrics-text");
    assert!(metrics.contains("\nsepta_healthy 1\n") && metrics.ends_with("# EOF\n"), "{metrics}");
    assert!(!metrics.contains("septa_cache"), "{metrics}");
    page(&node, "/", "404", "/metrics");
    node.stop();
    assert!(!node.log().contains("DEBUG"));
}

#[test]
fn members_count_and_log_without_secrets() {
    let folder = Folder::for_sockets("monitoring");
    let (key, wrong_key) = (folder.key("key"), folder.key("wrong"));
    let member = |name, key, seed: &[&str]| {
        start(&folder, name, &[&["--cluster", "shop", "--key-file", key, "--log", "trace"], seed].concat())
    };
    let first = member("first", &key, &[]);
    let second = member("second", &key, &["--seed", &first.address]);
    let stranger = member("stranger", &wrong_key, &["--seed", &first.address]);
    page(&stranger, "/ready", "503", "key");
    page(&stranger, "/health", "200", "key");
    page(&second, "/ready", "200", "ready");
    page(&second, "/metrics", "200", "\nsepta_members 2\n");
    assert_eq!(first.after("member joined peer="), second.peer());

    first.ask(&["state", "set", "secret-name", "secret-value"]);
    first.ask(&["cache", "put", "secret-name", "secret-value"]);
    page(&second, "/metrics", "200", "\nsepta_cache_entries 1\n");
    second.ask(&["cache", "get", "secret-name"]);
    page(&second, "/metrics", "200", "\nsepta_cache_hits_total 1\n");

    let key = fs::read_to_string(&key).unwrap();
    for mut node in [stranger, second, first] {
        node.stop();
        let log = node.log();
        assert!(log.contains("DEBUG septa_core") && !log.contains("secret-") && !log.contains(key.trim()));
    }
}
