//! The JSON log, and the log of `septa relay`.

use std::thread;

use septa_core::testing::identity;
use serde_json::Value;

use crate::support::{
    ClosedPort, Folder, Listen, Reader, Running, command, json_lines,
    node::{Node, refused},
    relay::{ANY_PORT, Relay},
    septa, stderr,
};

#[expect(clippy::disallowed_methods, reason = "the log is read while the process ends")]
fn stopped(mut process: Running, errors: Reader) -> String {
    process.signal("TERM");
    let log = thread::spawn(|| errors.rest());
    assert!(process.wait().success());
    log.join().unwrap()
}

#[test]
fn every_line_of_a_json_log_is_an_object() {
    let folder = Folder::for_sockets("json-log");
    let (socket, key) = (folder.file("a.sock"), folder.identity("key"));
    for (own, warning) in [
        (&["node"][..], "SEPTA_SOKET"),
        (&["relay", "--identity", &key, "--log-format", "json"], "--announce"),
        (&["listen", "--log-format", "json"], ""),
    ] {
        let ((mut lines, out), (errors, err)) = (Reader::new(), Reader::new());
        let variables = [("SEPTA_LOG_FORMAT", "json"), ("SEPTA_SOKET", "a")];
        let process = Running::start(
            command(own)
                .args(ANY_PORT)
                .args(["--socket", &socket, "--log", "debug"])
                .envs(variables)
                .stdout(out)
                .stderr(err),
        );
        assert!(septa(&["ping", &lines.after("LISTENING "), "--count", "1"]).status.success());
        let log = json_lines(&stopped(process, errors));
        assert!(
            log.iter()
                .all(|line| ["timestamp", "level", "target", "message"].iter().all(|name| line[name].is_string()))
        );
        assert!(log.iter().any(|line| line["message"] == "connection opened" && line["peer"].is_string()), "{log:?}");
        assert!(
            warning.is_empty() || log.iter().any(|line| line["level"] == "WARN" && line.to_string().contains(warning))
        );
    }
    let failure = json_lines(&stderr(&refused(&mut command(&["node", "--log-format", "json", "--http", "x"]))));
    assert!(failure[0]["level"] == "ERROR" && failure[0]["mistakes"].to_string().contains("--http"), "{failure:?}");
}

#[test]
fn dropped_lines_are_counted_in_json() {
    let folder = Folder::for_sockets("json-dropped");
    let ((mut lines, out), (errors, err)) = (Reader::new(), Reader::new());
    let (args, unknown) =
        (["node", "--log-format", "json", "--socket"], (0..4000).map(|it| (format!("SEPTA_{it}"), "1")));
    let process = Running::start(command(&args).arg(folder.file("a")).envs(unknown).stdout(out).stderr(err));
    lines.after("LISTENING ");
    let log = json_lines(&stopped(process, errors));
    assert!(log.iter().any(|line| line["lines"].as_u64() > Some(0)));
}

#[test]
fn a_relay_says_whom_it_serves_and_whom_it_refuses() {
    let folder = Folder::new("relay-log");
    let [(friend_key, friend), (stranger_key, stranger)] = ["friend", "stranger"].map(|name| {
        let file = folder.identity(name);
        let shown = crate::support::stdout(&septa(&["id", "show", &file]));
        (file, shown.split_whitespace().find(|word| word.starts_with("12D3")).unwrap().to_owned())
    });
    let relay = Relay::start(&folder, &["--allow", &friend]);
    let args = [&ANY_PORT[..], &["--relay", &relay.address, "--identity"]].concat();
    let listen = Listen::start(&[&args[..], &[&friend_key]].concat());
    for _ in 0..2 {
        refused(command(&["listen"]).args(&args).arg(&stranger_key));
    }
    assert!(septa(&["ping", &listen.address, "--count", "1"]).status.success());
    let log = stopped(relay.process, relay.errors);
    assert_eq!(log.matches("reservation refused").count(), 1, "{log}");
    for words in [
        format!(" INFO septa_nat::relay::server: reservation granted peer={friend}"),
        format!(
            "reservation refused peer={stranger} reason=denied try=to serve this peer, restart with --allow {stranger}"
        ),
        "circuit opened source=".to_owned(),
    ] {
        assert!(log.contains(&words) && !log.contains("DEBUG"), "{words}: {log}");
    }
}

#[test]
fn a_banned_address_is_logged_by_the_relay_and_gets_fitting_advice() {
    let folder = Folder::for_sockets("relay-ban");
    let mut relay = Relay::start(&folder, &["--socket", &folder.file("a")]);
    for subject in [relay_client(&folder), "127.0.0.1".to_owned()] {
        assert!(septa(&["ban", &subject, "--socket", &folder.file("a")]).status.success());
        let advice = stderr(&septa(&["ping", &relay.address, "--identity", &folder.file("key")]));
        assert!(advice.contains("check its bans") || advice.contains("has not banned this address"), "{advice}");
        while !relay.errors.line().contains("reason=connection cause=the peer is banned try=septa inspect") {}
    }
}

/// Creates the identity file `key`, and returns its id.
fn relay_client(folder: &Folder) -> String {
    crate::support::stdout(&septa(&["id", "new", "--out", &folder.file("key")])).trim().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_of_refusals_is_counted_instead_of_logged() {
    const ATTEMPTS: u8 = 100;
    let folder = Folder::new("relay-flood");
    let relay = Relay::start(&folder, &["--log-format", "json"]);
    let node = septa_tokio::build_node(septa_driver::Node::builder(identity(0))).unwrap();
    for number in 1..=ATTEMPTS {
        let absent = relay.circuit(&identity(number).peer_id().to_string());
        node.connect_to(&absent.parse().unwrap()).await.unwrap_err();
    }
    let log = json_lines(&stopped(relay.process, relay.errors));
    let is_shown = |line: &&Value| line["message"] == "circuit refused" && line["try"].is_string();
    let (shown, left_out) = (
        log.iter().filter(is_shown).count() as u64,
        log.iter().filter_map(|line| line["refused"].as_u64()).sum::<u64>(),
    );
    assert!(shown >= 20 && left_out > 0 && shown + left_out == u64::from(ATTEMPTS), "{shown} + {left_out}");
}

#[test]
fn a_node_without_peers_warns_only_if_it_was_given_an_address() {
    let folder = Folder::for_sockets("alone");
    let closed = ClosedPort::reserve();
    for (name, seed, level) in [("first", &[][..], "DEBUG"), ("second", &["--seed", &closed.address], "WARN")] {
        let home = folder.file(name);
        let args = [&["--home", &home, "--listen", "127.0.0.1:0", "--log", "debug"], seed].concat();
        let node = Node::start(&folder, name, &args);

        let failing = "failing component=the search for peers";
        node.after(failing);
        let log = node.log();
        let line = log.lines().find(|line| line.contains(failing)).unwrap();
        assert_eq!(line.split_whitespace().nth(1), Some(level), "{line}");
    }
}
