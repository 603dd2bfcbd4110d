//! A node with `dial_with` sends no packet of its own. Its peers and its proxy are on the host "left" of `netns`.

use std::{
    env, io,
    path::Path,
    process::Stdio,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    thread,
    time::Duration,
};

use septa_core::{Format, Identity, Multiaddr};
use septa_driver::{
    Node, NodeBuilder,
    mesh::Mesh,
    nat::{Path as Route, RelayConfig},
    node::{Event, EventFilter, EventKind},
};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional, stdin},
    net::{TcpStream, UnixListener, UnixStream},
    process::Command,
    time::{sleep, timeout},
};

use crate::{
    netns::isolated,
    peer::{ANSWER, on, output},
};

/// Longer than the head start of an address, so that a dial goes on to the next one.
const PROXY_DELAY: Duration = Duration::from_millis(600);
/// Counts each packet that leaves, also on loopback. The kernel sends ICMPv6 by itself, to find its neighbours.
const COUNTER: &str = "add table inet leaks; add counter inet leaks leaked; \
    add chain inet leaks out { type filter hook output priority 0; }; \
    add rule inet leaks out meta l4proto != icmpv6 counter name leaked";

fn builder(number: u8) -> NodeBuilder {
    Node::builder(Identity::from_ed25519_seed([number; 32]))
}

fn relay_addr(host: &str) -> Multiaddr {
    format!("{host}/tcp/4001/p2p/{}", Identity::from_ed25519_seed([1; 32]).peer_id()).parse().unwrap()
}

async fn nft(commands: &str) -> String {
    String::from_utf8(output(Command::new("nft").arg(commands)).await.unwrap()).unwrap()
}

/// Runs a relay, a peer that would punch, and the proxy. Each line of input silences the proxy's connections.
async fn far_side(socket: &Path) {
    let config = RelayConfig { circuit_duration: None, circuit_bytes: None, ..RelayConfig::default() };
    let relay = septa_tokio::start_node(builder(1).serve_relay(config)).await.unwrap();
    let peer = septa_tokio::start_node(builder(2).relays([relay_addr("/ip4/10.1.0.2")])).await.unwrap();
    let mut topics = Vec::new();
    for (node, port) in [(&relay, "4001"), (&peer, "4002")] {
        node.typed_requests("/echo/1", Format::Cbor).unwrap().serve(|_, number: u8| async move { number });
        node.bind(port).await.unwrap();
        topics.push(Mesh::builder(node).build().unwrap().subscribe("news").unwrap());
    }
    peer.relay_addrs().await.unwrap();

    let generation = Arc::new(AtomicU32::new(0));
    tokio::spawn(proxy(UnixListener::bind(socket).unwrap(), generation.clone()));
    println!("ready");
    let mut lines = BufReader::new(stdin()).lines();
    while let Ok(Some(_)) = lines.next_line().await {
        generation.fetch_add(1, Ordering::Relaxed);
        sleep(Duration::from_millis(100)).await;
        println!("ready");
    }
}

/// Connects each client to the relay, whatever it has dialed, and until the generation changes.
async fn proxy(listener: UnixListener, generation: Arc<AtomicU32>) {
    while let Ok((mut client, _)) = listener.accept().await {
        let (own, generation) = (generation.load(Ordering::Relaxed), generation.clone());
        tokio::spawn(async move {
            let mut server = TcpStream::connect("10.1.0.2:4001").await.unwrap();
            let silenced = async {
                while generation.load(Ordering::Relaxed) == own {
                    sleep(Duration::from_millis(10)).await;
                }
            };
            tokio::select! {
                _ = copy_bidirectional(&mut client, &mut server) => {}
                () = silenced => std::future::pending().await,
            }
        });
    }
}

async fn near_side() {
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("proxy.sock");
    let name = thread::current().name().unwrap().to_owned();
    let mut far = on("left", Command::new(env::current_exe().unwrap()).args(["--exact", &name, "--nocapture"]));
    let far = far.env("SEPTA_PROXY", &socket).stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
    let mut far = far.spawn().unwrap();
    let mut lines = BufReader::new(far.stdout.take().unwrap()).lines();
    let mut ready = async || while !lines.next_line().await.unwrap().unwrap().ends_with("ready") {};
    ready().await;
    nft(COUNTER).await;

    let dial = move |address: Multiaddr| {
        let socket = socket.clone();
        async move {
            if address.location().is_none_or(|location| location.port != 4001) {
                return Err(io::ErrorKind::Unsupported.into());
            }
            sleep(PROXY_DELAY).await;
            Ok(septa_tokio::pipe(UnixStream::connect(socket).await?))
        }
    };
    let relay = relay_addr("/dns/relay.invalid");
    let node = septa_tokio::start_node(builder(3).dial_with(dial).relays([relay.clone()])).await.unwrap();
    let topic = Mesh::builder(&node).bootstrap([relay.clone()]).build().unwrap().subscribe("news").unwrap();
    let echo = node.typed_requests::<u8, u8>("/echo/1", Format::Cbor).unwrap().with_timeout(ANSWER);
    let (relay, peer) = (node.keep(relay).unwrap(), Identity::from_ed25519_seed([2; 32]).peer_id());
    assert_eq!([echo.request(relay, &1).await, echo.request(peer, &2).await], [Ok(1), Ok(2)]);
    timeout(ANSWER, topic.wait_for_peers(2)).await.unwrap().unwrap();

    // The node now knows the relay's addresses of QUIC, and a failover dials every address.
    let mut closes = node.subscribe(EventFilter::new().kind(EventKind::Closed).peer(relay));
    far.stdin.as_mut().unwrap().write_all(b"\n").await.unwrap();
    ready().await;
    topic.publish("hello").await.unwrap();
    while !matches!(timeout(ANSWER, closes.next()).await.unwrap(), Some(Event::Closed { was_open: true, .. })) {}
    assert_eq!(echo.request(relay, &3).await, Ok(3));
    assert!(node.connection(&peer).is_none_or(|connection| connection.path() != Route::Direct));

    assert!(nft("list counters").await.contains("packets 0 "), "{}", nft("list counters").await);
    TcpStream::connect("10.1.0.2:4001").await.unwrap();
    assert!(!nft("list counters").await.contains("packets 0 "), "the counter does not count");
}

#[tokio::test]
async fn nothing_goes_around_a_slow_proxy_even_after_a_failover() {
    match env::var_os("SEPTA_PROXY") {
        Some(socket) => far_side(socket.as_ref()).await,
        None => isolated(near_side()).await,
    }
}
