//! Two nodes that make the handshake of a Glueberry application, in the simulator.

use glueberry::{HANDSHAKE, HandshakeError, StreamKey, frame, greet, unframe};
use septa::sim::{Context, Test};
use septa::{Channel, ChannelOptions, Identity, OwnHandshake, ProtocolId, Received};

const MESSAGES: ProtocolId = ProtocolId::from_static("/glueberry/stream/messages/1.0.0");

/// The seeds of the inner encryption. The simulator does not reveal those of its nodes.
const ALICE_SEED: [u8; 32] = [1; 32];
const BOB_SEED: [u8; 32] = [2; 32];

fn with_handshake() -> Test {
    Test::new().faults([]).configure(|_cx, builder| builder.own_handshake(OwnHandshake::new(HANDSHAKE)))
}

fn stream_key(own_seed: [u8; 32], peer_seed: [u8; 32]) -> StreamKey {
    let peer = Identity::from_ed25519_seed(peer_seed);
    let peer_key = peer.public_key().ed25519_bytes().unwrap();
    StreamKey::derive(&own_seed, peer_key).unwrap()
}

async fn greet_next(cx: &Context) -> septa::Result<()> {
    let connection = cx.node().next_handshake().await?;
    greet(&connection, cx.node().public_key()).await?;
    connection.finalize().await?;
    Ok(())
}

async fn receive(messages: &Channel, key: &StreamKey) -> Vec<u8> {
    while let Some(received) = messages.recv().await {
        // This protocol has no acknowledgements, so a peer that closes its channel causes a `Received::Lost`.
        let Received::Message { body, .. } = received else { continue };
        let sealed = unframe(&body).unwrap();
        return key.open(sealed).unwrap();
    }
    panic!("the channel has closed without a message");
}

async fn alice(cx: Context) -> septa::Result<()> {
    let messages = cx.node().shared_channel(MESSAGES, ChannelOptions::default())?;
    let bob = cx.node().keep(cx.address("bob"))?;
    greet_next(&cx).await?;

    let key = stream_key(ALICE_SEED, BOB_SEED);
    let request = key.seal([1; 12], b"septum?");
    messages.send(bob, frame(&request)).await?;

    let response = receive(&messages, &key).await;
    assert_eq!(response, b"6");
    Ok(())
}

async fn bob(cx: Context) -> septa::Result<()> {
    let messages = cx.node().shared_channel(MESSAGES, ChannelOptions::default())?;
    greet_next(&cx).await?;

    let key = stream_key(BOB_SEED, ALICE_SEED);
    let request = receive(&messages, &key).await;
    assert_eq!(request, b"septum?");

    let response = key.seal([2; 12], b"6");
    messages.send(cx.peer_id("alice"), frame(&response)).await?;
    Ok(())
}

#[test]
fn both_ends_greet_each_other() {
    with_handshake().host("bob", bob).client("alice", alice).check(0..3);
}

#[test]
fn the_key_of_another_peer_is_refused() {
    with_handshake()
        .host("impostor", |cx| async move {
            let other = Identity::from_ed25519_seed([3; 32]);
            let connection = cx.node().next_handshake().await?;
            let greeted = greet(&connection, other.public_key()).await;
            assert!(greeted.is_err());
            Ok(())
        })
        .client("alice", |cx| async move {
            cx.node().keep(cx.address("impostor"))?;
            let error = greet_next(&cx).await.unwrap_err();
            assert_eq!(error.downcast_ref(), Some(&HandshakeError::ForeignKey));
            Ok(())
        })
        .check(0..3);
}
