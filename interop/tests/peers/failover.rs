//! A path to a stock peer dies without an error, and Septa goes on at the address that identify has named.

use std::time::Duration;

use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    time::sleep,
};

use crate::{
    gossip::steps::{TOPIC, both_ways, connect, publish, subscriber},
    peer::{Peer, Program},
};

/// Messages a second apart. Keep-alive alone would take longer to end the dead connection.
const MESSAGES: usize = 14;

mod go {
    #[tokio::test]
    async fn gossip_resumes() {
        super::gossip_resumes(super::Program::Go).await;
    }
}

async fn gossip_resumes(program: Program) {
    let mut septa = subscriber(Program::Septa, 1, "").await;
    let mut stock = subscriber(program, 2, "").await;
    let port: u16 = stock.addr.split('/').nth(4).unwrap().parse().unwrap();
    let front = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let front_port = front.local_addr().unwrap().port();
    stock.addr = stock.addr.replace(&format!("/tcp/{port}/"), &format!("/tcp/{front_port}/"));

    // The sockets outlive the proxy, so that neither end sees a close.
    let mut near = None;
    let mut far = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    let proxy = async {
        let (accepted, _) = front.accept().await.unwrap();
        copy_bidirectional(near.insert(accepted), &mut far).await
    };
    let talk = async {
        connect(&mut septa, &mut stock).await;
        both_ways(&mut septa, &mut stock, TOPIC, "before:20").await;
    };
    tokio::select! {
        outcome = proxy => panic!("the connection has ended: {outcome:?}"),
        () = talk => {}
    }

    publish_until_heard(&mut septa, &mut stock).await;

    // go-libp2p forgets a peer's topics when its stream on the old connection fails.
    drop(far);
    sleep(Duration::from_secs(1)).await;
    publish_until_heard(&mut stock, &mut septa).await;
}

async fn publish_until_heard(author: &mut Peer, receiver: &mut Peer) {
    let mut sent = Vec::new();
    for number in 0..MESSAGES {
        sent.extend(publish(author, TOPIC, &format!("after-{number}:20")).await);
        sleep(Duration::from_secs(1)).await;
        let received = receiver.ask(&format!("received {TOPIC}")).await;
        if sent.iter().any(|message| received.contains(message)) {
            return;
        }
    }
    panic!("no message has arrived since the path died");
}
