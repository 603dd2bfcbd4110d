//! Applications that make a handshake in a protocol of their own.

use std::{assert_matches, time::Duration};

use futures_util::{AsyncReadExt, AsyncWriteExt, future::join};
use septa_core::{
    ProtocolId,
    connection::{HandshakeError, OwnHandshake, codes},
};
use septa_driver::{
    CloseReason, OpenStreamError, Stream,
    node::{OpenError, PeerState},
};

use super::{Nodes, echo_to};
use crate::world::{Conditions, ECHO, calm, conditions};

/// In which a node hears of its connections.
const MOMENT: Duration = Duration::from_millis(1);
const GREETING: ProtocolId = ProtocolId::from_static("/club/greeting/1");

fn nodes(conditions: Conditions) -> Nodes {
    let own = OwnHandshake::new(GREETING).timeout(Duration::from_secs(20));
    Nodes::with(conditions, 2, |_, builder| builder.own_handshake(own.clone()))
}

async fn say(stream: &mut Stream, word: &[u8; 5]) {
    stream.write_all(word).await.unwrap();
    stream.flush().await.unwrap();
}

async fn hear(stream: &mut Stream) -> [u8; 5] {
    let mut word = [0; 5];
    stream.read_exact(&mut word).await.unwrap();
    word
}

#[test]
fn everything_else_waits_until_both_have_greeted_each_other() {
    for conditions in conditions(8) {
        let nodes = nodes(conditions);
        let (alice, bob) = (nodes.nodes[0].clone(), nodes.nodes[1].clone());
        nodes.serve_echo(&bob);
        nodes.run(async {
            let addr = bob.bind(&nodes.addr(1)).await.unwrap();
            let near = async {
                let connection = alice.next_handshake().await.unwrap();
                assert_eq!(alice.state(&connection.peer_id()), PeerState::Connected);
                let early = alice.open_stream(&connection.peer_id(), &[ECHO]).await;
                assert_matches!(early, Err(OpenError::Stream { error: OpenStreamError::NotReady, .. }));
                let unknown = connection.handshake_send(b"words of another handshake");
                assert_eq!(unknown, Err(HandshakeError::OwnProtocol));
                let mut stream = connection.open_stream(&[GREETING]).await.unwrap();
                say(&mut stream, b"alice").await;
                assert_eq!(&hear(&mut stream).await, b"hello");
                connection.finalize().await.unwrap();
                // This end is ready and the other one is not: what it opens now is held there.
                let begin = nodes.simulation.now();
                echo_to(&alice, &bob.peer_id(), b"early").await;
                assert!(nodes.simulation.now().saturating_duration_since(begin) > Duration::from_secs(4));
            };
            let far = async {
                let connection = bob.next_handshake().await.unwrap();
                let mut stream = connection.accept_stream().await.unwrap();
                assert_eq!(&hear(&mut stream).await, b"alice");
                say(&mut stream, b"hello").await;
                nodes.sleep(Duration::from_secs(5)).await;
                assert_eq!(bob.state(&alice.peer_id()), PeerState::Connected);
                connection.finalize().await.unwrap();
                nodes.sleep(MOMENT).await;
                assert_eq!(bob.state(&alice.peer_id()), PeerState::Established);
            };
            let (outcome, _) = join(alice.connect_to(&addr), join(near, far)).await;
            outcome.unwrap();
            echo_to(&alice, &bob.peer_id(), b"accepted").await;
        });
        nodes.end();
    }
}

#[test]
fn a_peer_that_never_finishes_is_turned_away_at_the_deadline() {
    let nodes = nodes(calm());
    let (alice, bob) = (nodes.nodes[0].clone(), nodes.nodes[1].clone());
    nodes.run(async {
        let addr = bob.bind(&nodes.addr(1)).await.unwrap();
        let begin = nodes.simulation.now();
        let far = async {
            let connection = bob.next_handshake().await.unwrap();
            // Alice opens the stream, and then says nothing.
            let mut stream = connection.accept_stream().await.unwrap();
            assert!(stream.read_exact(&mut [0; 5]).await.is_err());
            connection.closed().await
        };
        let near = async {
            let connection = alice.next_handshake().await.unwrap();
            connection.finalize().await.unwrap();
            let mut stream = connection.open_stream(&[GREETING]).await.unwrap();
            stream.flush().await.unwrap();
            connection.closed().await
        };
        let (_, (near, far)) = join(alice.connect_to(&addr), join(near, far)).await;
        assert_eq!(far, CloseReason::HandshakeTimeout);
        assert_eq!(near, CloseReason::Remote { code: codes::connection::GATED });
        let took = nodes.simulation.now().saturating_duration_since(begin);
        assert!(took >= Duration::from_secs(20) && took < Duration::from_secs(23), "{took:?}");
        nodes.sleep(MOMENT).await;
        assert_eq!(bob.state(&alice.peer_id()), PeerState::Cooldown);
    });
    nodes.end();
}

#[test]
fn a_peer_that_is_not_welcome_hears_why_before_the_connection_closes() {
    let nodes = nodes(calm());
    let (alice, bob) = (nodes.nodes[0].clone(), nodes.nodes[1].clone());
    nodes.run(async {
        let addr = bob.bind(&nodes.addr(1)).await.unwrap();
        let far = async {
            let connection = bob.next_handshake().await.unwrap();
            let mut stream = connection.accept_stream().await.unwrap();
            hear(&mut stream).await;
            stream.write_all(b"leave").await.unwrap();
            stream.close().await.unwrap();
            connection.reject(7, "for people").unwrap();
            assert!(connection.finalize().await.is_err(), "too late");
            connection.closed().await
        };
        let near = async {
            let connection = alice.next_handshake().await.unwrap();
            let mut stream = connection.open_stream(&[GREETING]).await.unwrap();
            say(&mut stream, b"alice").await;
            assert_eq!(&hear(&mut stream).await, b"leave");
        };
        let (reached, ((), far)) = join(alice.connect_to(&addr), join(near, far)).await;
        assert!(reached.is_err());
        assert_matches!(far, CloseReason::HandshakeRejected { code: 7, .. });
    });
    nodes.end();
}
