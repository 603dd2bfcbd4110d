//! Alice sends numbered messages to Bob over TCP. The connection is cut on the way, and all of them arrive.
//!
//! Run it with `cargo run -p septa --example reconnect`.

use std::{net::SocketAddr, time::Duration};

use septa::{Event, Format, Node, PeerId, TypedChannel};
use tokio::{
    io::{self, AsyncReadExt},
    net::{TcpListener, TcpStream},
};

const MESSAGES: u32 = 100_000;
const CUT_AFTER_BYTES: u64 = 250_000;

#[tokio::main]
async fn main() -> septa::Result<()> {
    let bob = septa::start().await?;
    let inbox = bob.typed_channel("numbers", Format::Cbor)?;
    let address = bob.bind("127.0.0.1:0").await?;
    println!("bob:   listening on {address}");

    // Alice reaches Bob through a proxy that stands for a bad network.
    let proxy = TcpListener::bind("127.0.0.1:0").await?;
    let detour = format!("{}/p2p/{}", proxy.local_addr()?, bob.peer_id());
    tokio::spawn(cut_once(proxy, address.socket_addr().ok_or("not a TCP address")?));

    let alice = septa::start().await?;
    let outbox = alice.typed_channel("numbers", Format::Cbor)?;
    print_connections(&alice);
    let peer = alice.keep(detour)?;

    tokio::try_join!(send(&outbox, peer), receive(&inbox))?;
    println!("all {MESSAGES} messages arrived, once and in order");

    alice.shutdown_gracefully(Duration::from_secs(5)).await?;
    bob.shutdown_gracefully(Duration::from_secs(5)).await?;
    Ok(())
}

/// Needs no retry: the node dials again, and the channel resends what Bob has missed.
async fn send(outbox: &TypedChannel<u32>, peer: PeerId) -> septa::Result<()> {
    for number in 1..=MESSAGES {
        outbox.send(peer, &number).await?;
    }
    outbox.flush(peer).await?;
    Ok(())
}

async fn receive(inbox: &TypedChannel<u32>) -> septa::Result<()> {
    for expected in 1..=MESSAGES {
        let (_peer, number) = inbox.recv().await.ok_or("the channel has closed")?;
        assert_eq!(number, expected);

        if number % 20_000 == 0 {
            println!("bob:   received {number}");
        }
    }
    Ok(())
}

fn print_connections(alice: &Node) {
    let mut events = alice.events();
    tokio::spawn(async move {
        while let Some(event) = events.next().await {
            match event {
                Event::Opened { .. } => println!("alice: connected"),
                Event::Closed { reason, .. } => println!("alice: disconnected: {reason}"),
                _ => {}
            }
        }
    });
}

/// Forwards connections to `target`, and drops the first one with data in flight.
async fn cut_once(proxy: TcpListener, target: SocketAddr) -> io::Result<()> {
    forward(&proxy, target, CUT_AFTER_BYTES).await?;
    println!("proxy: cut the connection after {CUT_AFTER_BYTES} bytes");
    forward(&proxy, target, u64::MAX).await
}

/// Forwards one connection until its client has sent `limit` bytes.
async fn forward(proxy: &TcpListener, target: SocketAddr, limit: u64) -> io::Result<()> {
    let (client, _) = proxy.accept().await?;
    let server = TcpStream::connect(target).await?;

    let (from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = server.into_split();
    let mut from_client = from_client.take(limit);
    tokio::select! {
        copied = io::copy(&mut from_client, &mut to_server) => copied?,
        copied = io::copy(&mut from_server, &mut to_client) => copied?,
    };
    Ok(())
}
