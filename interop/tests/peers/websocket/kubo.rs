//! Kubo over `/ws`. Its command `p2p` joins streams to sockets of the test.

use septa_core::Role;
use septa_interop::{SINK, exchange::pattern};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    time::timeout,
};

use crate::{
    kubo::Kubo,
    netns::isolated,
    peer::{ANSWER, Peer, Program},
    transport::over,
};

const LENGTH: usize = 16 << 20;

/// Right after the data, Kubo closes its stream, and Septa the connection.
async fn each_sends_16_mebibytes(role: Role) {
    let (kubo, mut septa) = tokio::join!(Kubo::start_on_websocket(), Peer::start(Program::Septa, 1));
    let addr = kubo.line(&["id", "--format", "<addrs>"]).await;
    let (_, id) = addr.split_once("/ws/p2p/").unwrap();
    match role {
        Role::Dialer => septa.ask(&format!("dial {addr}")).await,
        Role::Listener => kubo.line(&["swarm", "connect", &septa.addr]).await,
    };
    for command in [
        format!("p2p forward --allow-custom-protocol {SINK} /ip4/127.0.0.1/tcp/7001 /p2p/{}", septa.id()),
        format!("p2p listen --allow-custom-protocol {SINK} /ip4/127.0.0.1/tcp/7002"),
    ] {
        kubo.bytes(&command.split(' ').collect::<Vec<_>>()).await;
    }

    let mut sunk = forward(&mut septa).await;
    // Kubo's close wakes its own reader, which resets the stream. Rarely, that reset is sent in place of the FIN.
    if sunk.as_ref().is_err_and(|error| error.contains("Reset(0)")) {
        sunk = forward(&mut septa).await;
    }
    assert_eq!(sunk, Ok(LENGTH.to_string()));

    let (sink, mut received) = (TcpListener::bind("127.0.0.1:7002").await.unwrap(), Vec::new());
    let receive = async { sink.accept().await?.0.read_to_end(&mut received).await };
    let command = format!("send-and-close {id} {LENGTH}");
    let (_, length) = tokio::join!(septa.ask(&command), timeout(ANSWER, receive));
    assert!(received == pattern(LENGTH), "{length:?}");
}

/// Sends the data through Kubo, and returns what Septa reports of it.
async fn forward(septa: &mut Peer) -> Result<String, String> {
    let send = async { TcpStream::connect("127.0.0.1:7001").await?.write_all(&pattern(LENGTH)).await };
    let (sent, sunk) = tokio::join!(timeout(ANSWER, send), septa.try_ask("sunk"));
    sunk.map_err(|error| format!("{error}; the write to Kubo returned {sent:?}"))
}

over! { WebSocket:
    septa_dials: isolated(each_sends_16_mebibytes(Role::Dialer)),
    septa_listens: isolated(each_sends_16_mebibytes(Role::Listener)),
}
