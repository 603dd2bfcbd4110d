//! Values between Septa and each stock peer. Septa runs inside the test.
//!
//! A value is read by another node than the one that has put it, because stock peers keep a copy and hide refusals.

use std::time::Duration;

use septa_driver::{
    Node,
    dht::{Config, Dht, Error, Key, Mode, Validator, Values},
};

use crate::{
    peer::{Peer, Program},
    wait::until_listed,
};

const HOUR: Duration = Duration::from_secs(3600);

fn key(text: &str) -> Key {
    Key::new(text.as_bytes()).unwrap()
}

/// A key above the 80 bytes of a provider's, and a value that nearly fills a message of rust-libp2p.
fn samples() -> [(String, String); 3] {
    [
        ("/max/short".into(), "1".into()),
        (format!("/max/{}", "k".repeat(200)), "1".into()),
        ("/max/long".into(), "v".repeat(16_200)),
    ]
}

/// Has the rules that go and js have for `/max/`.
fn septa(mode: Mode) -> (Node, Dht) {
    let max = Validator::new(|_, value| value != b"bad").selector(|_, first, second| first.cmp(second));
    let values = Values::default().namespace("max", max).lifetime(HOUR).republish(None);
    start(mode, values)
}

fn start(mode: Mode, values: Values) -> (Node, Dht) {
    let node = septa_tokio::build_node(Node::builder(septa_driver::adapter::new_identity().unwrap())).unwrap();
    let dht = Dht::with_values(&node, Config { mode, ..Config::new("septa-interop").unwrap() }, values).unwrap();
    (node, dht)
}

async fn septa_puts_and_gets_at(program: Program) {
    let mut server = Peer::start_on(program, "ed25519", 1, 0, "dht server").await;
    let (writer_node, writer) = septa(Mode::Client);
    let (reader_node, reader) = start(Mode::Client, Values::default());
    for node in [&writer_node, &reader_node] {
        node.connect_to(&server.addr.parse().unwrap()).await.unwrap();
    }

    for (name, value) in samples() {
        assert_eq!(reader.get(key(&name)).await, Ok(None));
        assert_eq!(writer.put(key(&name), &value).await, Ok(1));
        assert_eq!(server.ask(&format!("get-value {name}")).await, value);
        let record = reader.get(key(&name)).await.unwrap().unwrap();
        assert_eq!(record.value, value);
        if program == Program::Rust {
            assert_eq!(record.publisher, Some(writer_node.peer_id()));
            assert!(record.expires <= reader_node.runtime().now().saturating_add(HOUR));
        }
    }

    // Only go and js select as servers.
    let worse =
        if matches!(program, Program::Go | Program::OldGo | Program::Js) { Err(Error::Superseded) } else { Ok(1) };
    assert_eq!(writer.put(key("/max/short"), "3").await, Ok(1));
    assert_eq!(writer.put(key("/max/short"), "2").await, worse);

    let refused = if program == Program::Rust { "v".repeat(17_000) } else { "bad".into() };
    assert_eq!(reader.put(key("/max/refused"), refused).await, Err(Error::ValueRefused));
}

async fn puts_and_gets_at_septa(program: Program) {
    let (node, server) = septa(Mode::Server);
    let addr = node.bind("/ip4/127.0.0.1/tcp/0").await.unwrap();
    let mut client = Peer::start_on(program, "ed25519", 1, 0, "dht client").await;
    client.ask(&format!("dial {addr}")).await;
    until_listed(&mut client, &format!("knows {}", node.peer_id()), "true").await;
    let (other_node, other) = septa(Mode::Client);
    other_node.connect_to(&addr).await.unwrap();

    for (name, value) in samples() {
        client.ask(&format!("put-value {name} {value}")).await;
        assert_eq!(other.get(key(&name)).await.unwrap().unwrap().value, value);
        assert_eq!(other.put(key(&format!("{name}2")), &value).await, Ok(1));
        assert_eq!(client.ask(&format!("get-value {name}2")).await, value);
    }

    // go and js report no refusal.
    assert_eq!(other.put(key("/max/ranked"), "2").await, Ok(1));
    let outcome = client.try_ask("put-value /max/ranked 1").await;
    assert_eq!(outcome.is_err(), program == Program::Rust, "{outcome:?}");
    assert_eq!(server.get(key("/max/ranked")).await.unwrap().unwrap().value, "2");
}

macro_rules! cases {
    ($($module:ident: $program:ident),*) => {$(
        mod $module {
            #[tokio::test]
            async fn stores_the_values_of_septa() {
                super::septa_puts_and_gets_at(super::Program::$program).await;
            }

            #[tokio::test]
            async fn puts_and_gets_at_septa() {
                super::puts_and_gets_at_septa(super::Program::$program).await;
            }
        }
    )*};
}

cases!(go: Go, old_go: OldGo, js: Js, rust: Rust);
