//! The HTTP pages and the log of `septa node`, `relay` and `listen`.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
};

use crate::support::{
    DEADLINE, Folder, command, json_lines,
    node::{Node, eventually},
};

fn start(folder: &Folder, name: &str, args: &[&str]) -> Node {
    Node::start(folder, name, &[&["--listen", "/ip4/127.0.0.1/tcp/0", "--http", "0"], args].concat())
}

/// Returns the response, with its head. Each of `headers` ends in a line break.
fn get(address: &str, path: &str, headers: &str) -> String {
    let (mut socket, mut answer) = (TcpStream::connect(address).unwrap(), String::new());
    socket.set_read_timeout(Some(DEADLINE)).unwrap();
    socket.write_all(format!("GET {path} HTTP/1.1\r\n{headers}\r\n").as_bytes()).unwrap();
    socket.read_to_string(&mut answer).unwrap();
    answer
}

/// Waits until a page has this status and contains `text`. Returns its body.
#[track_caller]
pub(crate) fn page(node: &Node, path: &str, status: &str, text: &str) -> String {
    eventually(text, || {
        let answer = get(&node.after("HTTP "), path, "host: localhost\r\n");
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

#[test]
fn only_a_loopback_port_refuses_a_foreign_host() {
    let folder = Folder::for_sockets("hosts");
    let (identity, socket) = (folder.identity("identity"), folder.file("node.sock"));
    for (name, own) in
        [("node", ["--socket", &socket]), ("relay", ["--identity", &identity]), ("listen", ["--echo", "/e"])]
    {
        for (http, status) in [("0", "403"), ("0.0.0.0:0", "200")] {
            let node =
                Node::spawn(&folder, name, command(&[name, "--listen", "127.0.0.1:0", "--http", http]).args(own));
            let address = node.after("HTTP ").replace("0.0.0.0", "127.0.0.1");
            for path in ["/metrics", "/health", "/ready"] {
                let hosts = ["host: other.example\r\n", "host: localhost:1\r\n", "host: [::1]\r\n", ""];
                let statuses = hosts.map(|host| get(&address, path, host)[9..12].to_owned());
                assert_eq!(statuses, [status, "200", "200", "200"], "{name} {http} {path}");
            }
        }
    }
}

#[test]
fn the_format_of_the_metrics_follows_accept() {
    const OPEN: &str = "application/openmetrics-text";
    let folder = Folder::for_sockets("accept");
    let node = start(&folder, "plain", &[]);
    for (accept, is_text) in [
        ("*/*", false),
        ("image/png", false),
        ("text/plain", true),
        ("TEXT/*", true),
        ("application/json, text/plain, */*", true),
        ("text/plain;q=0", false),
        ("text/plain;version=0.0.4;q=1,*/*;q=0.1", true),
        (
            &format!("{OPEN};version=1.0.0;q=0.5,{OPEN};version=0.0.1;q=0.4,text/plain;version=0.0.4;q=0.3,*/*;q=0.2"),
            false,
        ),
        (&format!("{OPEN}; q=0.3\r\naccept: text/plain; q=0.4"), true),
        (&format!("{OPEN};q=0,*/*"), true),
    ] {
        let answer = get(&node.after("HTTP "), "/metrics", &format!("accept: {accept}\r\n"));
        let signs = ["content-type: text/plain; version=0.0.4", "# TYPE septa_dials_begun_total counter"];
        assert_eq!(signs.map(|sign| answer.contains(sign)), [is_text; 2], "{accept}");
        assert_eq!([answer.contains(OPEN), answer.ends_with("# EOF\n")], [!is_text; 2], "{accept}");
    }
}
