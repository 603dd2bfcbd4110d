//! `septa relay`, and `listen` and `ping` through it, on loopback.

use std::{
    io::{BufRead, BufReader},
    os::unix::fs::PermissionsExt,
};

use septa_core::testing::identity;
use septa_driver::Node;

use crate::support::{
    ClosedPort, Folder, Listen, Running,
    chat::Chat,
    command,
    relay::{ANY_PORT, Relay},
    septa, stderr, stdout, terminal,
};

/// A peer that runs nowhere.
const ABSENT: &str = "12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA";

fn listen(relay: &Relay, args: &[&str]) -> Listen {
    Listen::start(&[&["--relay", &relay.address, "--timeout", "60"], &ANY_PORT[..], args].concat())
}

fn id_of(address: &str) -> &str {
    address.rsplit('/').next().unwrap()
}

/// Runs a command that must fail, and returns its only line.
fn failure(args: &[&str]) -> String {
    let output = septa(args);
    let error = stderr(&output);
    assert!(output.status.code() == Some(1) && error.lines().count() == 1, "{args:?}: {output:?}");
    assert_eq!(stdout(&output), "");
    error.trim_end().to_owned()
}

/// The commands that take `--relay`, each with that as its last word.
fn commands_with_relay() -> [Vec<&'static str>; 3] {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    [&["listen", "--timeout", "60"][..], &["chat", "--no-mdns"], &["send", file, "--no-mdns"]]
        .map(|words| [words, &ANY_PORT, &["--relay"]].concat())
}

#[test]
fn a_relay_keeps_its_identity_in_the_home_folder() {
    let (home, other_home) = (Folder::new("relay-home"), Folder::new("relay-other-home"));
    let mut first = Relay::start(&home, &[]);
    assert!(first.errors.line().ends_with("name that with --announce"));
    first.process.signal("TERM");
    assert_eq!(first.process.wait().code(), Some(0));

    let key = home.file(".septa/relay.key");
    assert_eq!(std::fs::metadata(&key).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(Relay::start(&home, &[]).id(), first.id());
    assert_eq!(Relay::start(&other_home, &["--identity", &key]).id(), first.id());
    assert_ne!(Relay::start(&other_home, &[]).id(), first.id());
}

#[test]
fn send_prints_an_address_through_each_relay() {
    let homes = ["first-relay", "second-relay"].map(Folder::new);
    let relays = homes.each_ref().map(|home| Relay::start(home, &[]));
    let [.., mut send] = commands_with_relay().map(|words| command(&words));
    send.args([&relays[0].address, "--relay", &relays[1].address, "--json"]);

    let offer = Chat::run(send).stdout.find("offered");
    assert!(relays.iter().all(|relay| offer.contains(&relay.address)), "{offer}");
}

#[test]
fn a_chat_that_reaches_only_its_relay_blames_no_key() {
    let home = Folder::new("lonely-relay");
    let relay = Relay::start(&home, &[]);
    let chat = Chat::start(&["--relay", &relay.address, "--timeout", "0.2"]);
    chat.write("hello\n");

    let error = chat.stderr.find("not sent");
    assert!(error.contains("no participant is connected") && !error.contains("key"), "{error}");
}

#[test]
fn a_terminal_shows_the_command_to_hand_out_and_the_terms() {
    let folder = Folder::new("relay-terminal");
    let identity = folder.identity("relay.key");
    for (args, terms) in [(&[][..], "2 minutes or 128 KiB."), (&["--allow", ABSENT], "1 peer, without limits.")] {
        let (screen, stdout) = terminal::open();
        let words = ["relay", "--identity", &identity, "--announce", "127.0.0.9:7", "--timeout", "60"];
        let _relay = Running::start(command(&words).args(ANY_PORT).args(args).stdout(stdout));
        let lines: Vec<String> = BufReader::new(screen).lines().take(5).map(Result::unwrap).collect();
        assert!(lines[2].starts_with("  septa listen --relay /ip4/127.0.0.9/tcp/7/p2p/12D3KooW"), "{lines:?}");
        assert!(lines[4].ends_with(terms), "{lines:?}");
    }
}

#[test]
fn ping_on_the_address_of_a_listener_says_relayed_and_then_direct() {
    let home = Folder::new("relay-ping");
    let relay = Relay::start(&home, &[]);
    let listener = listen(&relay, &[]);
    let id = id_of(&listener.address);
    assert_eq!(listener.address, relay.circuit(id));

    let output = septa(&["ping", &listener.address, "--count", "2", "--interval", "10ms"]);
    let text = stdout(&output);
    assert!(output.status.success(), "{output:?}");
    let of_peer = text.lines().filter_map(|line| line.strip_prefix(&format!("{id}: ")));
    let (pings, paths): (Vec<_>, Vec<_>) = of_peer.partition(|line| line.starts_with("ping "));
    assert_eq!((pings.len(), paths), (2, vec![&*format!("relayed by {}", relay.id()), "direct"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limited_relay_is_enough_for_identify_but_not_for_data() {
    let home = Folder::new("relay-limited");
    let relay = Relay::start(&home, &[]);
    // On loopback, a punch can succeed although this node does not listen.
    let builder = Node::builder(identity(1)).agent_version("hidden").hole_punching(false);
    let node = septa_tokio::build_node(builder.relays([relay.address.parse().unwrap()])).unwrap();
    let address = node.relay_addrs().await.unwrap()[0].to_string();
    let identified = septa(&["identify", &address]);
    assert!(identified.status.success() && stdout(&identified).contains("hidden"), "{identified:?}");
    let error = failure(&["perf", &address, "--upload", "1"]);
    assert!(error.contains(&format!("septa relay --allow {}", node.peer_id())), "{error}");
}

#[test]
fn the_end_of_a_replaced_circuit_is_not_shown_as_a_disconnect() {
    let home = Folder::new("relay-replaced");
    let relay = Relay::start(&home, &[]);
    let mut listener = listen(&relay, &[]);
    let dialer = Listen::start(&[&["--peer", &listener.address], &ANY_PORT[..]].concat());
    let peer = id_of(&dialer.address);
    assert_eq!(listener.lines.after(&format!("{peer}: relayed by ")), relay.id());
    for expected in ["direct", "the relay is no longer used"] {
        assert_eq!(listener.lines.after(&format!("{peer}: ")), expected);
    }
}

#[test]
fn a_relay_with_a_list_serves_only_those_peers_and_says_how_to_get_on_it() {
    let home = Folder::new("relay-allow");
    let identity = home.identity("listener.key");
    let strict = Relay::start(&home, &["--allow", ABSENT]);
    let errors =
        commands_with_relay().map(|words| failure(&[&words[..], &[&strict.address, "--identity", &identity]].concat()));
    assert!(errors.iter().all(|error| *error == errors[0]), "{errors:?}");
    let advice = "septa: the relay serves only the peers on its list; start it with septa relay --allow ";
    let id = errors[0].strip_prefix(advice).and_then(|rest| rest.split(';').next()).expect(&errors[0]);

    let relay = Relay::start(&home, &["--allow", ABSENT, id]);
    let listener = listen(&relay, &["--identity", &identity]);
    assert_eq!(listener.address, relay.circuit(id));
    assert!(septa(&["ping", &listener.address, "--count", "1"]).status.success());
}

#[test]
fn a_relay_that_does_not_work_gets_one_line_with_the_cause() {
    let (closed, stranger) = (ClosedPort::reserve(), Listen::start(&[]));
    let down = format!("{}/p2p/{ABSENT}", closed.address);
    for (relay, cause) in
        [(&down, "the relay cannot be reached: the other end refused"), (&stranger.address, "no relay")]
    {
        for words in commands_with_relay() {
            let error = failure(&[&words[..], &[relay]].concat());
            assert!(error.contains(cause) && error.ends_with("that septa relay runs there"), "{error}");
        }
    }
}

#[test]
fn a_dial_that_fails_at_the_relay_gets_advice_about_the_relay() {
    let (home, closed) = (Folder::new("relay-dial"), ClosedPort::reserve());
    let relay = Relay::start(&home, &[]);
    let down = format!("{}/p2p/{}/p2p-circuit/p2p/{ABSENT}", closed.address, relay.id());
    let out = home.file("received");
    let recv = [&["recv", "00000-00000", "--no-mdns", "--out", &out], &ANY_PORT[..]].concat();
    for (address, cause) in [(down, "the relay cannot be reached"), (relay.circuit(ABSENT), "has no reservation")] {
        for words in [&["ping"][..], &["identify"], &recv] {
            let error = failure(&[words, &[&address]].concat());
            assert!(error.contains(cause) && error.ends_with("both the relay and the peer must be running"), "{error}");
        }
    }
}

#[test]
fn a_malformed_relay_is_a_usage_error_that_shows_the_form() {
    let with_udp = format!("/ip4/127.0.0.1/udp/1/p2p/{ABSENT}");
    for relay in ["nonsense", "127.0.0.1:1", "/ip4/127.0.0.1/tcp/1", ABSENT, &with_udp] {
        for words in commands_with_relay() {
            let output = septa(&[&words[..], &[relay]].concat());
            let error = stderr(&output);
            assert_eq!(output.status.code(), Some(2), "{error}");
            assert!(error.lines().next().unwrap().contains("copy the address that septa relay prints"), "{error}");
        }
    }
}
