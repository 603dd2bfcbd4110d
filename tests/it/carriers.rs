//! Nodes on byte streams that the application supplies.

use std::{
    assert_matches, io,
    sync::{Arc, Mutex},
    time::Duration,
};

use septa::{
    Endpoints, Event, Format, Multiaddr, Node, NodeBuilder, PeerId, PeerState, Pipe, Received, Result,
    error::{DenyReason, KeepError},
};
use tokio::{
    io::{BufStream, DuplexStream, duplex},
    time::{sleep, timeout},
};

const DEADLINE: Duration = Duration::from_secs(30);
const ONION: &str = "/onion3/vww6ybal4bd7szmgncyruucpgfkqahzddi37ktceo3ah7ngmcopnpyyd:80";

fn builder() -> NodeBuilder {
    Node::builder(septa::new_identity().unwrap())
}

fn in_memory() -> Endpoints {
    Endpoints { local: "/memory/1".parse().unwrap(), remote: "/memory/2".parse().unwrap() }
}

async fn echo_server() -> Result<Node> {
    let server = septa::start().await?;
    server.typed_requests("/echo/1", Format::Cbor)?.serve(|_peer, text: String| async move { text });
    Ok(server)
}

/// The addresses that a closure was given.
type Dialed = Arc<Mutex<Vec<String>>>;

/// Starts a node whose every dial leads to `server`, over streams that `wrap` has wrapped.
async fn client_of(server: &Node, wrap: fn(DuplexStream) -> Pipe) -> Result<(Node, Dialed)> {
    let dialed = Dialed::default();
    let (server, log) = (server.clone(), dialed.clone());
    let dial = move |address: Multiaddr| {
        log.lock().unwrap().push(address.to_string());
        let (near, far) = duplex(1000);
        let adopted = server.adopt(wrap(far), in_memory());
        async move { adopted.map(|()| wrap(near)).map_err(io::Error::other) }
    };
    Ok((septa::start_node(builder().dial_with(dial)).await?, dialed))
}

fn plain(stream: DuplexStream) -> Pipe {
    septa::pipe(stream)
}

/// Its buffer is larger than that of the stream below, so a flush is often pending.
fn buffered(stream: DuplexStream) -> Pipe {
    septa::pipe(BufStream::with_capacity(8192, 100_000, stream))
}

async fn assert_echoes(client: &Node, server: PeerId, len: usize) -> Result<()> {
    let text = "x".repeat(len);
    let echo = client.typed_requests::<String, String>("/echo/1", Format::Cbor)?;
    assert!(echo.request(server, &text).await? == text);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_channels_and_redials_work_also_on_a_stream_that_buffers() -> Result<()> {
    for wrap in [plain, buffered] {
        let server = echo_server().await?;
        let (client, dialed) = client_of(&server, wrap).await?;
        let id = client.keep(format!("/memory/1/p2p/{}", server.peer_id()))?;
        for len in [1, 5000, 300_000] {
            assert_echoes(&client, id, len).await?;
        }
        assert_eq!(client.connect(id).await?.remote_addr().to_string(), "/memory/1");

        server.disconnect(client.peer_id())?;
        while dialed.lock().unwrap().len() < 2 {
            sleep(Duration::from_millis(10)).await;
        }
        let inbox = server.channel("news")?;
        let outbox = client.channel("news")?;
        outbox.send(id, vec![7; 50_000]).await?;
        let (ended, received) = tokio::join!(client.shutdown_gracefully(DEADLINE), timeout(DEADLINE, inbox.recv()));
        assert_matches!(received?, Some(Received::Message { body, .. }) if body.len() == 50_000);
        ended?;
    }
    Ok(())
}

#[tokio::test]
async fn the_closure_gets_each_address_as_it_was_given() -> Result<()> {
    let server = echo_server().await?;
    for (given, expected) in [
        ("/unix/run/app.sock", "/unix/run/app.sock"),
        (ONION, ONION),
        ("hidden.onion:80", "/dns/hidden.onion/tcp/80"),
        ("192.0.2.1:4001", "/ip4/192.0.2.1/tcp/4001"),
    ] {
        let (client, dialed) = client_of(&server, plain).await?;
        assert_echoes(&client, client.keep(format!("{given}/p2p/{}", server.peer_id()))?, 1).await?;
        assert_eq!(*dialed.lock().unwrap(), [expected]);

        let (client, _) = client_of(&server, plain).await?;
        client.open(format!("{given}/p2p/{}", server.peer_id()), "/ipfs/ping/1.0.0").await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_stream_that_ends_without_a_close_reports_the_unconfirmed_output_of_a_dropped_handler() -> Result<()> {
    let server = septa::start().await?;
    let mut events = server.events();
    server.serve_with_cancellation("/feed/1", |_peer, mut stream| async move {
        stream.send(b"7").await?;
        std::future::pending().await
    })?;

    let (near, mut proxy_in) = duplex(1000);
    let (mut proxy_out, far) = duplex(1000);
    let proxy = tokio::spawn(async move { tokio::io::copy_bidirectional(&mut proxy_in, &mut proxy_out).await });
    server.adopt(plain(far), in_memory())?;
    let near = Mutex::new(Some(plain(near)));
    let dial = move |_| std::future::ready(near.lock().unwrap().take().ok_or(io::Error::other("the proxy is gone")));
    let client = septa::start_node(builder().dial_with(dial)).await?;

    let mut stream = client.open(format!("/memory/1/p2p/{}", server.peer_id()), "/feed/1").await?;
    stream.read_chunk().await?;
    proxy.abort();
    loop {
        if let Some(Event::Undelivered(report)) = timeout(DEADLINE, events.next()).await? {
            assert_eq!(report.protocol.unwrap().as_str(), "/feed/1");
            return Ok(());
        }
    }
}

#[tokio::test]
async fn the_error_of_the_closure_reaches_the_caller() -> Result<()> {
    let refuse = |_| async { Err(io::Error::new(io::ErrorKind::ConnectionRefused, "the proxy is down")) };
    let client = septa::start_node(builder().dial_with(refuse)).await?;
    let address = format!("{ONION}/p2p/{}", septa::new_identity()?.peer_id());
    let error = client.open(address, "/echo/1").await.unwrap_err();
    assert!(error.to_string().contains("the proxy is down"), "{error}");
    Ok(())
}

#[tokio::test]
async fn a_node_without_the_closure_refuses_those_addresses_with_advice() -> Result<()> {
    let node = septa::start().await?;
    for address in ["/unix/run/app.sock", ONION, "/memory/1"] {
        let error = node.keep(format!("{address}/p2p/{}", septa::new_identity()?.peer_id())).unwrap_err();
        assert!(matches!(error, KeepError::Address(_)) && error.to_string().contains("dial_with"), "{error}");
    }
    Ok(())
}

#[tokio::test]
async fn settings_that_go_around_the_closure_fail_the_build() -> Result<()> {
    let proxied = || builder().dial_with(|_| async { Err(io::ErrorKind::Unsupported.into()) });
    for (builder, name) in [
        (proxied().hole_punching(true), "hole_punching"),
        (proxied().port_mapping(true), "port_mapping"),
        (proxied().transport_fallback(DEADLINE), "transport_fallback"),
    ] {
        let error = septa::start_node(builder).await.unwrap_err().to_string();
        assert!(error.contains(&format!("{name} would go around")), "{error}");
    }

    let node = septa::start_node(proxied().hole_punching(false)).await?;
    assert!(node.keep(format!("quic://127.0.0.1:4001/p2p/{}", septa::new_identity()?.peer_id())).is_err());
    assert_eq!(node.runtime().resolve("localhost", 1).await.unwrap_err().kind(), io::ErrorKind::Unsupported);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_without_an_ip_share_no_limit_of_a_network() -> Result<()> {
    let server = echo_server().await?;
    let mut clients = Vec::new();
    for _ in 0..100 {
        let (client, dialed) = client_of(&server, plain).await?;
        assert_echoes(&client, client.keep(format!("/memory/1/p2p/{}", server.peer_id()))?, 1).await?;
        assert_eq!(dialed.lock().unwrap().len(), 1);
        clients.push(client);
    }
    assert_eq!(server.connected_peers().len(), 100);
    Ok(())
}

#[tokio::test]
async fn adopt_applies_bans_and_the_shutdown() -> Result<()> {
    let server = echo_server().await?;
    server.ban("192.0.2.0/24".parse::<septa::types::Prefix>()?, None)?;
    let banned = Endpoints { remote: "/ip4/192.0.2.7/tcp/1".parse()?, ..in_memory() };
    assert_eq!(server.adopt(plain(duplex(1).0), banned), Err(DenyReason::Banned));

    let (client, _) = client_of(&server, plain).await?;
    server.ban(client.peer_id(), None)?;
    assert!(assert_echoes(&client, client.keep(format!("/memory/1/p2p/{}", server.peer_id()))?, 1).await.is_err());
    assert_eq!(server.state(&client.peer_id()), PeerState::Disconnected);

    server.shutdown_gracefully(DEADLINE).await?;
    assert_eq!(server.adopt(plain(duplex(1).0), in_memory()), Err(DenyReason::ShuttingDown));
    Ok(())
}
