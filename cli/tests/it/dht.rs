//! `septa dht`, on loopback and without multicast.

use std::process::Output;

use septa_driver::dht::Key;
use serde_json::json;

use crate::support::{Reader, Running, command, json_lines, septa, stderr, stdout};

/// Returns the process, its output and its address.
fn provide(args: &[&str]) -> (Running, Reader, String) {
    let (mut output, pipe) = Reader::new();
    let common = ["dht", "provide", "--no-mdns", "--network", "test", "--listen", "/ip4/127.0.0.1/tcp/0"];
    let process = Running::start(command(&common).args(args).stdout(pipe));
    let address = output.after("listening on ");
    output.after("providing");
    (process, output, address)
}

fn find(network: &str, args: &[&str]) -> Output {
    septa(&[&["dht", "find", "--no-mdns", "--network", network], args].concat())
}

#[test]
fn a_provider_and_a_peer_are_found_through_another_node() {
    let id = "aB".repeat(32);
    let (_first, _output, server) = provide(&["name:printer"]);
    let (mut second, mut output, provider) = provide(&[&id, &server, "--client"]);
    let peer = provider.rsplit('/').next().unwrap();
    // An announcement has no receipt.
    assert!((0..50).any(|_| find("test", &[&id, &server]).status.success()));
    assert_eq!(output.line(), "servers told: 1");
    let raw = format!("hex:{}", Key::content(&[0xab; 32]));
    for (target, expected) in [("name:printer", &server), (&raw, &provider), (peer, &provider)] {
        assert_eq!(stdout(&find("test", &[target, &server])), format!("{expected}\n"), "{target}");
    }
    let expected = json!({ "ok": true, "found": [{ "peer": peer, "addresses": [provider] }] });
    assert_eq!(json_lines(&stdout(&find("test", &[&id, &server, "--json"]))), [expected]);

    if cfg!(unix) {
        second.signal("TERM");
        assert!(second.wait().success());
    }
    drop(second);
    for target in [peer, &format!("registry:{peer}")] {
        assert_eq!(find("test", &[target, &server]).status.code(), Some(3), "{target}");
    }
}

#[test]
fn mistakes_are_named() {
    let (_process, _output, server) = provide(&["name:printer"]);
    let check = |output: Output, code, text| {
        assert!(output.status.code() == Some(code) && stderr(&output).contains(text), "{output:?}");
    };
    for target in ["printer", "name:", "hex:", "hex:+1", "hex:ü", "registry:x", "12D3Koo", &"a".repeat(63)] {
        check(find("test", &[target, &server]), 2, "name:TEXT");
    }
    check(find("a b", &["name:printer", &server]), 2, "no spaces");
    check(find("test", &["name:printer"]), 2, "give the address");
    check(find("other", &["name:printer", &server]), 1, "check --network");
}

#[test]
fn a_provider_is_found_with_the_address_that_it_announces() {
    let (_first, _output, server) = provide(&["name:printer"]);
    let (_second, mut output, _) = provide(&["name:scanner", &server, "--client", "--announce", "127.0.0.1:1"]);
    assert_eq!(output.line(), "servers told: 1");
    assert!(stdout(&find("test", &["name:scanner", &server])).contains("/ip4/127.0.0.1/tcp/1/p2p/"));
}

#[cfg(unix)]
#[tokio::test(flavor = "multi_thread")]
async fn a_full_store_is_logged_once_with_its_setting() {
    use crate::support::{Folder, node::Node};

    let folder = Folder::for_sockets("dht-records");
    let mut server = Node::start(&folder, "a", &["--dht", "test", "--dht-records", "2"]);
    let node = septa_tokio::build_node(septa_driver::Node::builder(septa_core::testing::identity(1))).unwrap();
    node.bind("/ip4/127.0.0.1/tcp/0").await.unwrap();
    let dht = septa_driver::dht::Dht::join(&node, "test").unwrap();
    node.connect_to(&server.address.parse().unwrap()).await.unwrap();
    dht.wait_for_peers(1).await.unwrap();
    for number in 0..5 {
        assert_eq!(dht.provide(Key::sha256(&[number])).await.is_ok(), number < 2, "key {number}");
    }

    server.stop();
    assert_eq!(server.log().matches("the DHT store is full").count(), 1);
    assert!(server.after("the DHT store is full").contains("raise --dht-records"));
}

#[cfg(unix)]
#[test]
fn a_value_is_put_and_got_through_a_node() {
    use std::fs::{self, File};

    use crate::support::{Folder, node::Node};

    const NETWORK: &str = "protocol:/test/kad/1.0.0";
    let folder = Folder::for_sockets("dht-values");
    let server = Node::start(&folder, "a", &["--dht", "test"]);
    let dht =
        |args: &[&str]| command(&[&["dht"], args, &["--no-mdns", "--network", NETWORK, &server.address]].concat());
    let run = |args: &[&str]| dht(args).output().unwrap();
    for value in ["grüß dich", "-1", ""] {
        assert_eq!(stdout(&run(&["put", "k", value])), "servers that store it: 1\n");
        assert_eq!(stdout(&run(&["get", "hex:6b"])), value);
    }

    fs::write(folder.file("binary"), [0xff, 0]).unwrap();
    let piped = dht(&["put", "k", "-", "--json"]).stdin(File::open(folder.file("binary")).unwrap()).output().unwrap();
    assert_eq!(json_lines(&stdout(&piped)), [json!({ "ok": true, "servers": 1 })]);
    assert_eq!(json_lines(&stdout(&run(&["get", "k", "--json"]))), [json!({ "ok": true, "base64": "/wA=" })]);
    assert_eq!(run(&["get", "k"]).stdout, [0xff, 0]);

    for (args, code, text) in [
        (&["get", "name:k"][..], 3, "no server has a value"),
        (&["get", "hex:6"], 2, "pairs of digits"),
        (&["get", "k", "--quorum", "2"], 1, "only 1 of 2"),
        (&["put", "k", "v", "--quorum", "2"], 1, "only 1 of 2"),
        (&["put", "/ipns/k", "v"], 1, "outside /pk/ and /ipns/"),
        (&["put", "k", &"v".repeat(66_561)], 1, "longer than 66560"),
    ] {
        let output = run(args);
        assert!(output.status.code() == Some(code) && stderr(&output).contains(text), "{output:?}");
    }
}

#[cfg(unix)]
#[test]
fn a_put_fails_at_a_node_without_room() {
    use crate::support::{Folder, node::Node};

    let folder = Folder::for_sockets("dht-memory");
    for (memory, warnings) in [("0", 0), ("64k", 1)] {
        let mut server = Node::start(&folder, memory, &["--dht", "test", "--dht-memory", memory]);
        for _ in 0..2 {
            let output =
                septa(&["dht", "put", "--no-mdns", "--network", "test", "k", &"v".repeat(65_000), &server.address]);
            assert!(output.status.code() == Some(1) && stderr(&output).contains("--dht-memory"), "{output:?}");
        }
        server.stop();
        assert_eq!(server.log().matches("raise --dht-memory").count(), warnings);
    }
}
