//! The nodes of a process are the unchanged ones, and are reachable only where real ones would be.

use septa_core::multiaddr::Transport;
use septa_driver::Node;
use septa_tokio::load_or_create_identity;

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
