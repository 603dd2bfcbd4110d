//! Speaks with a Glueberry node: `glueberry ADDRESS` sends it each line of the standard input on the stream "messages", and
//! prints what it answers.

use std::{env, error::Error, sync::Arc, time::Duration};

use glueberry::{HANDSHAKE, MAX_FRAME_LEN, NONCE_LEN, StreamKey, frame, greet, unframe};
use septa_tokio::{
    ChannelOptions, Connection, Identity, Intent, Multiaddr, Node, OwnHandshake, ProtocolId, Received, Runtime as _,
    TokioRuntime, channel,
};
use tokio::io::{AsyncBufReadExt, BufReader, stdin};

const MESSAGES: ProtocolId = ProtocolId::from_static("/glueberry/stream/messages/1.0.0");
/// The code for rejecting a handshake. Glueberry defines none.
const REJECTED: u8 = 1;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let address: Multiaddr = env::args().nth(1).ok_or("usage: glueberry ADDRESS")?.parse()?;
    let peer = address.peer_id().ok_or("the address must end in /p2p/ and the id of the peer")?;
    let peer_key = peer.public_key().ok_or("a Glueberry node has an Ed25519 key")?;

    let runtime = TokioRuntime::current()?;
    // To keep an identity, store this seed. It is the first half of an Ed25519 key of Go.
    let seed = runtime.seed().secret_stream().next_key();
    let key = peer_key.ed25519_bytes().and_then(|peer| StreamKey::derive(&seed, peer));
    let key = Arc::new(key.ok_or("a Glueberry node has an Ed25519 key")?);

    // No other stream opens before `greet` has returned.
    let builder = Node::builder(Identity::from_ed25519_seed(seed)).own_handshake(OwnHandshake::new(HANDSHAKE));
    let node = septa_tokio::build_node(builder)?;
    let config = channel::Config { max_message_len: MAX_FRAME_LEN, ..channel::Config::default() };
    let messages = node.shared_channel(MESSAGES, ChannelOptions { config, ..ChannelOptions::default() })?;
    tokio::spawn(greet_each(node.clone()));

    let (received, of_peer) = (messages.clone(), key.clone());
    tokio::spawn(async move {
        while let Some(received) = received.recv().await {
            let Received::Message { body, .. } = received else { continue };
            match unframe(&body).and_then(|sealed| of_peer.open(sealed)) {
                Some(text) => println!("{}", String::from_utf8_lossy(&text).replace(char::is_control, "?")),
                None => eprintln!("cannot decrypt a message"),
            }
        }
    });

    // Septa dials: after a reconnect of its own, Glueberry finishes no handshake.
    node.add_peer(peer, &[address], Intent::Persistent)?;
    let mut nonces = runtime.seed().public_stream();
    let mut lines = BufReader::new(stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        let mut nonce = [0; NONCE_LEN];
        nonces.fill(&mut nonce);
        // It waits in the channel until the peer is connected and greeted.
        messages.send(peer, frame(&key.seal(nonce, line.as_bytes()))).await?;
    }
    node.shutdown(Duration::from_secs(5)).await;
    Ok(())
}

async fn greet_each(node: Node) {
    while let Ok(connection) = node.next_handshake().await {
        tokio::spawn(greet_one(connection, node.public_key().clone()));
    }
}

async fn greet_one(connection: Connection, own: septa_tokio::PublicKey) {
    let ended = match greet(&connection, &own).await {
        Ok(()) => connection.finalize().await,
        Err(error) => {
            eprintln!("the handshake failed: {error:?}");
            connection.reject(REJECTED, "")
        }
    };
    if let Err(error) = ended {
        eprintln!("the handshake failed: {error}");
    }
}
