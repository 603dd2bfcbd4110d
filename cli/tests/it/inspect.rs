//! `septa inspect`, `ban` and `unban`, on the sockets of the program and of an application.

use std::{
    fs,
    io::{BufRead, BufReader, ErrorKind, Read, Write},
    net::{TcpListener, TcpStream},
    os::unix::{
        fs::PermissionsExt,
        net::{UnixListener, UnixStream},
    },
    process::Output,
    thread,
};

use septa_core::{node::Misbehaviour, testing::identity};
use serde_json::{Value, json};

use crate::support::{
    DEADLINE, Folder, Listen, Reader, Running, command, json_lines,
    node::{Node, eventually},
    relay::{ANY_PORT, Relay},
    septa, stderr, stdout,
};

fn run(socket: &str, args: &[&str]) -> Output {
    septa(&[args, &["--socket", socket]].concat())
}

fn ask(socket: &str, args: &[&str]) -> Value {
    json_lines(&stdout(&run(socket, &[args, &["--json"]].concat()))).remove(0)
}

/// Waits for a report that meets the condition.
#[track_caller]
fn report(socket: &str, is_met: impl Fn(&Value) -> bool) -> Value {
    eventually("a report", || {
        let report = ask(socket, &["inspect", "--interval", "50ms"]);
        if is_met(&report) { Ok(report) } else { Err(report) }
    })
}

fn find<'a>(list: &'a Value, field: &str, value: &str) -> &'a Value {
    list.as_array().and_then(|list| list.iter().find(|item| item[field] == value)).unwrap_or(&Value::Null)
}

#[test]
fn a_listener_shows_a_busy_peer_and_keeps_its_totals_after_a_ban() {
    let folder = Folder::for_sockets("inspect");
    let (socket, book) = (folder.file("a.sock"), folder.file("book"));
    let args = [&ANY_PORT[..], &["--socket", &socket, "--echo", "/e", "--book", &book]].concat();
    let mut listen = Listen::start(&args);
    let mut echo = Running::start(&mut command(&[
        "echo",
        &listen.address,
        "--protocol",
        "/e",
        "--bytes",
        "1T",
        "--timeout",
        "1h",
    ]));
    let busy = report(&socket, |it| {
        let peer = &it["peers"][0];
        find(&it["protocols"], "protocol", "/e")["open"] == 1
            && peer["rtt_ms"].is_number()
            && peer["sent_per_second"].as_u64() > Some(0)
    });
    let peer = busy["peers"][0]["peer"].as_str().unwrap();
    assert_eq!(busy["peers"][0]["path"], "direct");
    let text = stdout(&run(&socket, &["inspect", "--interval", "50ms"]));
    assert!(
        [": healthy", &format!("{peer}  direct"), "B/s", "\n/e ", "dials queued"]
            .iter()
            .all(|part| text.contains(part)),
        "{text}"
    );

    let banned = run(&socket, &["ban", &format!("/ip4/127.0.0.1/tcp/1/p2p/{peer}"), "--for", "1h"]);
    assert!(stdout(&banned).starts_with(&format!("{peer} is banned for ")) && banned.stderr.is_empty(), "{banned:?}");
    assert_eq!(echo.wait().code(), Some(1));
    let after = report(&socket, |it| find(&it["left"], "peer", peer)["bytes_sent"].as_u64() > Some(0));
    assert!(find(&after["bans"], "subject", peer)["seconds_left"].as_u64().is_some_and(|left| left <= 3600), "{after}");

    listen.process.signal("TERM");
    assert!(listen.process.wait().success() && !fs::exists(&socket).unwrap());
    let _again = Listen::start(&args);
    assert_eq!(ask(&socket, &["unban", peer])["ok"], true);
}

/// Passes one connection on to `target`, and flips a bit of the dialer's data after the handshake. Returns its port.
#[allow(clippy::disallowed_methods, reason = "the line runs beside the test")]
fn faulty_line(target: u16) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        let dialer = listener.accept()?.0;
        let target = TcpStream::connect(("127.0.0.1", target))?;
        let (mut from, mut to) = (target.try_clone()?, dialer.try_clone()?);
        thread::spawn(move || std::io::copy(&mut from, &mut to));

        // More than a stream's first window, so that the listener has answered on an open connection.
        std::io::copy(&mut (&dialer).take(500_000), &mut &target)?;
        let mut byte = [0];
        (&dialer).read_exact(&mut byte)?;
        (&target).write_all(&[byte[0] ^ 1])?;
        std::io::copy(&mut &dialer, &mut &target)
    });
    port
}

#[test]
fn a_connection_whose_bytes_are_altered_counts_as_failed_decryption() {
    let folder = Folder::for_sockets("decryption");
    let socket = folder.file("a.sock");
    let listen = Listen::start(&["--socket", &socket, "--echo", "/e"]);
    let (address, peer) = listen.parts();
    let _echoes = ["noise", "tls"].map(|security| {
        let port = faulty_line(address.rsplit('/').next().unwrap().parse().unwrap());
        let line = format!("/ip4/127.0.0.1/tcp/{port}/p2p/{peer}");
        Running::start(&mut command(&["echo", &line, "--protocol", "/e", "--bytes", "1M", "--security", security]))
    });

    let expected = json!({ "reason": "decryption_failed", "handshake": 0, "open": 2 });
    report(&socket, |it| *find(&it["closed"], "reason", "decryption_failed") == expected);
    assert!(stdout(&run(&socket, &["inspect", "--interval", "1ms"])).contains("\ndecryption_failed "));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_has_the_messages_of_a_peer_and_the_cause_of_its_ban() {
    let folder = Folder::for_sockets("cause");
    let socket = folder.file("a.sock");
    let [node, other] = [1, 2].map(|it| septa_tokio::build_node(septa_driver::Node::builder(identity(it))).unwrap());
    let _served = node.serve_inspection(&socket).unwrap();
    other.connect_to(&node.bind(ANY_PORT[1]).await.unwrap()).await.unwrap();
    let [near, far] = [&node, &other].map(|node| node.channel("news").unwrap());
    far.send(node.peer_id(), &b"one"[..]).await.unwrap();
    near.recv().await.unwrap();
    node.report(other.peer_id(), Misbehaviour::ForgedData).unwrap();

    let seen = report(&socket, |it| it["left"][0]["messages_received"] == 1);
    assert_eq!([&seen["bans"][0]["reason"], &seen["bans"][0]["cause"]], ["score", "forged_data"]);
    let text = stdout(&run(&socket, &["inspect", "--interval", "1ms"]));
    assert!(text.contains("forged_data") && text.contains(" 1/0"), "{text}");
}

#[test]
fn bans_of_networks_are_reported_truthfully() {
    let folder = Folder::for_sockets("bans");
    let node = Node::start(&folder, "a", &[]);
    let ping = || septa(&["ping", &node.address, "--count", "1"]).status.success();
    for (args, code, words) in [
        (["ban", "127.0.0.0/8"], 0, "the ban ends when the node stops"),
        (["unban", "127.0.0.1"], 3, "no ban of 127.0.0.1/32, but one of 127.0.0.0/8 covers it; septa inspect --socket"),
        (["ban", "127.0.0.1"], 0, ""),
        (["unban", "127.0.0.1"], 0, "127.0.0.0/8 still covers it"),
        (["ban", "127.0.0.1/8"], 2, "the network is 127.0.0.0/8"),
        (["ban", "/ip4/127.0.0.1/tcp/1"], 2, "write 127.0.0.1"),
        (["ban", "7"], 2, "write a peer ID"),
        (["ban", node.peer()], 1, "this node itself"),
    ] {
        let output = node.run(&args);
        assert!(output.status.code() == Some(code) && stderr(&output).contains(words), "{args:?}: {output:?}");
    }
    assert!(!ping());
    node.ask(&["unban", "127.0.0.0/8"]);
    assert!(ping());
}

#[test]
fn watch_repeats_and_shows_the_problems_of_a_cluster() {
    let folder = Folder::for_sockets("watch");
    let first = Node::start(&folder, "a", &["--cluster", "shop", "--key-file", &folder.key("a.key")]);
    let stranger =
        Node::start(&folder, "b", &["--cluster", "shop", "--key-file", &folder.key("b.key"), "--seed", &first.address]);
    report(&stranger.socket, |it| it["problems"].to_string().contains("key"));
    let (mut lines, out) = Reader::new();
    let _watch = Running::start(
        command(&["inspect", "--watch", "--json", "--interval", "10ms", "--socket", &first.socket]).stdout(out),
    );
    for _ in 0..3 {
        assert_eq!(json_lines(&lines.line())[0]["peer"], first.peer());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_application_offers_the_socket_with_one_call() {
    let folder = Folder::for_sockets("application");
    let (socket, relay_socket) = (folder.file("a.sock"), folder.file("relay.sock"));
    let relay = Relay::start(&folder, &["--socket", &relay_socket]);
    let builder = septa_driver::Node::builder(identity(1)).relays([relay.address.parse().unwrap()]);
    let node = septa_tokio::build_node(builder).unwrap();
    drop(UnixListener::bind(&socket).unwrap());
    // A process that another test is starting can hold the stale socket for a moment.
    let served = eventually("the stale socket", || node.serve_inspection(&socket));
    assert_eq!(fs::metadata(&socket).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(node.serve_inspection(&socket).unwrap_err().kind(), ErrorKind::AddrInUse);

    // Neither end listens, so the connection stays relayed.
    let (address, other) = (
        node.relay_addrs().await.unwrap().remove(0),
        septa_tokio::build_node(septa_driver::Node::builder(identity(2))).unwrap(),
    );
    other.dial_addr(&address).await.unwrap();
    let peer = other.peer_id().to_string();
    node.report(other.peer_id(), Misbehaviour::InvalidMessage).unwrap();
    let seen = report(&socket, |it| find(&it["peers"], "peer", &peer)["path"] == "relay");
    assert!(find(&seen["peers"], "peer", &peer)["score"].as_u64() > Some(0), "{seen}");
    report(&relay_socket, |it| find(&it["peers"], "peer", &peer)["path"] == "direct");

    assert_eq!(
        ask(&socket, &["ban", &peer]),
        json!({ "ok": true, "subject": peer, "seconds_left": null, "stored": false })
    );
    assert_eq!(node.bans()[0].subject.peer(), Some(other.peer_id()));
    assert_eq!(
        [ask(&socket, &["unban", &peer])["ok"].clone(), ask(&socket, &["unban", &peer])["code"].clone()],
        [json!(true), json!("not_found")]
    );
    for args in [&["members"][..], &["cache", "put", "key", &"x".repeat(100_000)]] {
        assert!(stderr(&run(&socket, args)).contains("answers only inspect, ban and unban"));
    }
    drop(served);
    assert!(!fs::exists(&socket).unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_clients_of_an_application_are_limited_in_length_and_time() {
    let folder = Folder::for_sockets("application-limits");
    let (node, socket) = (septa_tokio::build_node(septa_driver::Node::builder(identity(1))).unwrap(), folder.file("a"));
    let _served = node.serve_inspection(&socket).unwrap();
    let mut silent = UnixStream::connect(&socket).unwrap();
    silent.set_read_timeout(Some(DEADLINE)).unwrap();
    assert_eq!(ask(&socket, &["ban", "192.0.2.1", "--timeout", "100ms"])["code"], "timed_out");
    assert_eq!(silent.read_to_end(&mut Vec::new()).unwrap(), 0);
    for len in [4096, 4097] {
        let (mut stream, mut line) = (UnixStream::connect(&socket).unwrap(), String::new());
        stream.write_all(format!("{:1$}\n", r#"{"command":"inspect","call":"report"}"#, len - 1).as_bytes()).unwrap();
        BufReader::new(stream).read_line(&mut line).unwrap();
        assert_eq!(json_lines(&line)[0]["ok"], len == 4096);
    }
    assert!(node.bans().is_empty());
}

#[test]
fn a_node_that_lacks_the_command_is_to_be_updated() {
    const RESPONSE: &str = r#"{"ok":false,"error":"the node does not understand the request: unknown variant `inspect`, expected one of `ready`","try":"use the node's version of septa"}"#;
    let folder = Folder::for_sockets("older");
    let listener = UnixListener::bind(folder.file("a")).unwrap();
    thread::scope(|scope| {
        scope.spawn(|| {
            let mut stream = BufReader::new(listener.accept().unwrap().0);
            stream.read_line(&mut String::new()).unwrap();
            writeln!(stream.get_mut(), "{RESPONSE}").unwrap();
        });
        assert!(stderr(&run(&folder.file("a"), &["inspect"])).ends_with("update it and restart it\n"));
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn unread_messages_and_a_limit_that_is_near_are_shown() {
    let folder = Folder::for_sockets("queues");
    let config = septa_core::node::Config { max_inbound: 1, reserved_connections: 0, ..Default::default() };
    let [node, other] = [1, 2].map(|number| septa_driver::Node::builder(identity(number)).config(config.clone()));
    let ([node, other], socket) = ([node, other].map(|it| septa_tokio::build_node(it).unwrap()), folder.file("a"));
    let _served = node.serve_inspection(&socket).unwrap();
    node.bind("/ip4/127.0.0.1/tcp/0").await.unwrap();
    let (_unread, news) = (node.channel("news").unwrap(), other.channel("news").unwrap());
    other.connect_to(&node.listen_addrs()[0]).await.unwrap();
    for _ in 0..3 {
        news.try_send(node.peer_id(), "hello").unwrap();
    }

    let seen = report(&socket, |it| find(&it["queues"], "direction", "in")["length"] == 3);
    assert_eq!(find(&seen["limits"], "limit", "max_inbound"), &json!({ "limit": "max_inbound", "used": 1, "max": 1 }));
    let text = stdout(&run(&socket, &["inspect", "--interval", "50ms"]));
    assert!(text.contains("max_inbound") && text.contains("/septa/channel/news/1.0.0"), "{text}");
}

#[test]
fn a_ban_is_on_the_disk_when_the_command_says_so() {
    let folder = Folder::for_sockets("ban-stored");
    let (socket, books) = (folder.file("a"), folder.file("books"));
    std::fs::create_dir(&books).unwrap();
    let start = || Listen::start(&[&ANY_PORT[..], &["--socket", &socket, "--book", &format!("{books}/book")]].concat());
    let ban = |subject| json_lines(&stdout(&run(&socket, &["ban", subject, "--json"]))).remove(0);
    let killed = start();
    assert_eq!(ban("192.0.2.1")["stored"], true);
    drop(killed);

    let _listen = start();
    assert_eq!(report(&socket, |_| true)["bans"].as_array().unwrap().len(), 1);
    std::fs::remove_dir_all(&books).unwrap();
    let response = ban("192.0.2.2");
    assert!(response["stored"] == false && response["storage_error"].is_string(), "{response}");
}
