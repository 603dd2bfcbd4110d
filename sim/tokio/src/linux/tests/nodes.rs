//! The nodes of a process are the unchanged ones, and are reachable only where real ones would be.

use bytes::Bytes;
use septa_core::{
    Instant, ProtocolId,
    machine::{Arrival, Machine, Out, Peer, Protocol, Violation},
    multiaddr::Transport,
};
use septa_driver::{Node, adapter::load_or_create_identity};

use super::*;

const REBOOT: &str = "crypto fast\nat 2s for 1s crash 1 same";

/// Pings the process at this port, before and after a reboot.
fn reach(test: Test, port: u16) -> Result<(), String> {
    let test = test.client("client", move |cx| async move {
        let address = cx.address_at("app", port);
        cx.node().connect_to(&address).await.map_err(|error| format!("before: {error}"))?.ping().await?;
        cx.chaos().await;
        let fresh = septa_tokio::start().await?;
        fresh.connect_to(&address).await.map_err(|error| format!("after: {error}"))?.ping().await?;
        Ok(())
    });
    play(&test, &plan(REBOOT)).result.map_err(|failed| failed.to_string())
}

#[tokio::main]
async fn serve(key_file: Option<&str>, address: &str) -> Result<(), AnyError> {
    let node = match key_file {
        Some(path) => septa_tokio::build_node(Node::builder(load_or_create_identity(path)?))?,
        None => septa_tokio::start().await?,
    };
    node.bind(address).await?;
    std::future::pending().await
}

#[test]
fn a_key_file_and_a_fixed_port_are_enough() {
    if !has_trap() {
        return;
    }
    assert_eq!(reach(with_process(|_| serve(Some("node.key"), "0.0.0.0:7000")), 7000), Ok(()));
    let on_quic = with_process(|_| serve(Some("node.key"), "/ip4/0.0.0.0/udp/7000/quic-v1"));
    assert_eq!(reach(on_quic.listen_on(&[Transport::Quic]), 7000), Ok(()));
}

#[test]
fn loopback_and_other_ports_are_not_reached() {
    if !has_trap() {
        return;
    }
    for address in ["127.0.0.1:4001", "0.0.0.0:0"] {
        let failure = reach(with_process(move |_| serve(Some("node.key"), address)), 4001).unwrap_err();
        assert_contains(&failure, "before: ");
        assert_contains(&failure, "Nothing is forwarded");
    }
}

#[test]
fn a_new_key_is_new() {
    if !has_trap() {
        return;
    }
    let without_file = with_process(|_| serve(None, "0.0.0.0:7000"));
    assert_contains(&reach(without_file, 7000).unwrap_err(), "'app' has not used the key");
    let loses_its_file = with_process(|_| {
        let _ = std::fs::remove_file("node.key");
        serve(Some("node.key"), "0.0.0.0:7000")
    });
    assert_contains(&reach(loses_its_file, 7000).unwrap_err(), "after: ");
}

#[test]
fn a_host_on_mio_runs_unchanged() {
    if !has_trap() {
        return;
    }
    let test = with_process(|_| -> Result<(), AnyError> {
        let (mut host, mut sockets) = septa_driver::mio::start(load_or_create_identity("node.key")?)?;
        sockets.bind(&mut host, "0.0.0.0:7000")?;
        loop {
            sockets.wait(&mut host, None)?;
        }
    });
    assert_eq!(reach(test, 7000), Ok(()));
}

#[test]
fn the_node_of_the_context_can_use_the_runtime_of_the_program() {
    #[tokio::main]
    async fn program(cx: Context) -> Result<(), AnyError> {
        cx.node().serve("/late/1", |_, mut stream| async move {
            tokio::spawn(tokio::time::sleep(SECOND)).await?;
            Ok(stream.send(b"late").await?)
        })?;
        std::future::pending().await
    }
    let test = with_process(program).client("client", |cx| async move {
        cx.chaos().await;
        assert_eq!(cx.node().open(cx.address("app"), "/late/1").await?.read_all(9).await?, "late");
        Ok(())
    });
    assert_eq!(play(&test, &plan(REBOOT)).result, Ok(()));
}

#[test]
fn a_node_in_a_static_is_named() {
    if !has_trap() {
        return;
    }
    #[tokio::main]
    async fn program(_: Context) -> Result<(), AnyError> {
        static NODE: tokio::sync::OnceCell<Node> = tokio::sync::OnceCell::const_new();
        NODE.get_or_try_init(septa_tokio::start).await?.bind("0.0.0.0:7000").await?;
        std::future::pending().await
    }
    assert_contains(&play(&with_process(program), &plan(REBOOT)).result.unwrap_err().to_string(), "static");
}

/// Sends a burst of messages to each peer, and takes 10 ms for each one that it receives.
#[derive(Default)]
struct Burst {
    unsent: usize,
    ready: Option<Peer>,
    received: usize,
}

impl Protocol for Burst {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        const { &[ProtocolId::from_static("/burst/1")] }
    }

    fn is_best_effort(&self) -> bool {
        true
    }
}

impl Machine for Burst {
    fn handle_peer(&mut self, _: Instant, peer: Peer, _: &ProtocolId, _: &Arrival) {
        self.ready = Some(peer);
    }

    fn handle_reopened(&mut self, _: Instant, _: Peer) {}

    fn handle_gone(&mut self, _: Instant, _: Peer) {}

    fn handle_message(&mut self, _: Instant, _: Peer, _: Bytes) -> Result<(), Violation> {
        std::thread::sleep(Duration::from_millis(10));
        self.received += 1;
        Ok(())
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.ready.take()
    }

    fn poll_message(&mut self, _: Instant, _: Peer, out: &mut Out) {
        if self.unsent > 0 {
            self.unsent -= 1;
            out.write(b"message");
        }
    }
}

/// Only in a process does the clock go on within a call of a machine.
#[test]
fn a_backlog_of_costly_messages_does_not_outlast_the_deadline_of_a_shutdown() {
    const COUNT: usize = 2000;

    #[tokio::main]
    async fn stop_under_load(deadline: Duration) -> Result<(), AnyError> {
        let node = septa_tokio::build_node(Node::builder(load_or_create_identity("node.key")?))?;
        let burst = node.run(Burst::default())?;
        node.bind("0.0.0.0:7000").await?;
        let start = std::time::Instant::now();
        std::thread::sleep(SECOND);

        let result = node.shutdown_gracefully(deadline).await;
        assert!(start.elapsed() < deadline + 3 * SECOND, "{:?}", start.elapsed());
        let is_complete = burst.with(|burst, _| burst.received == COUNT);
        assert_eq!(is_complete, deadline > 20 * SECOND);
        assert_eq!(result.map_err(|error| error.unread), if is_complete { Ok(()) } else { Err(1) });
        Ok(())
    }
    if !has_trap() {
        return;
    }

    for deadline in [Duration::ZERO, 5 * SECOND, 25 * SECOND] {
        let test = Test::new().process("app", move |_| stop_under_load(deadline)).client("client", |cx| async move {
            let _burst = cx.node().run(Burst { unsent: COUNT, ..Burst::default() })?;
            cx.node().connect_to(&cx.address_at("app", 7000)).await?;
            cx.chaos().await;
            Ok(())
        });
        assert_eq!(play(&test, &plan("crypto fast")).result, Ok(()));
    }
}
