//! Speaks with a Glueberry node: `glueberry ADDRESS` sends it each line of the standard input on the stream "messages", and
//! prints what it answers.

use std::{env, sync::Arc, time::Duration};

use glueberry::{HANDSHAKE, MAX_FRAME_LEN, StreamKey, frame, greet, unframe};
use septa::{
    Channel, ChannelOptions, Connection, Identity, Node, OwnHandshake, PeerId, ProtocolId, PublicKey, Received,
};
use tokio::io::{AsyncBufReadExt, BufReader, stdin};

const MESSAGES: ProtocolId = ProtocolId::from_static("/glueberry/stream/messages/1.0.0");
/// The code for rejecting a handshake. Glueberry defines none.
const REJECTED: u8 = 1;

#[tokio::main]
async fn main() -> septa::Result<()> {
    let address = env::args().nth(1).ok_or("usage: glueberry ADDRESS")?;

    // To keep an identity, store this seed. It is the first half of an Ed25519 key of Go.
    let seed = random_bytes()?;
    let identity = Identity::from_ed25519_seed(seed);

    // No other stream opens before `greet` has returned.
    let builder = Node::builder(identity).own_handshake(OwnHandshake::new(HANDSHAKE));
    let node = septa::start_node(builder).await?;
    tokio::spawn(greet_each(node.clone()));

    let mut options = ChannelOptions::default();
    options.config.max_message_len = MAX_FRAME_LEN;
    let messages = node.shared_channel(MESSAGES, options)?;

    // Septa dials: after a reconnect of its own, Glueberry finishes no handshake.
    let peer = node.keep(&address)?;
    let key = stream_key(&seed, peer).ok_or("a Glueberry node has an Ed25519 key")?;
    let key = Arc::new(key);
    tokio::spawn(print_messages(messages.clone(), key.clone()));

    let mut lines = BufReader::new(stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        let nonce = random_bytes()?;
        let sealed = key.seal(nonce, line.as_bytes());
        // The message waits in the channel until the peer is connected and greeted.
        messages.send(peer, frame(&sealed)).await?;
    }

    node.shutdown_gracefully(Duration::from_secs(5)).await?;
    Ok(())
}

#[allow(clippy::disallowed_methods, reason = "keys and nonces need the system's randomness")]
fn random_bytes<const LEN: usize>() -> septa::Result<[u8; LEN]> {
    let mut bytes = [0; LEN];
    getrandom::fill(&mut bytes)?;
    Ok(bytes)
}

fn stream_key(seed: &[u8; 32], peer: PeerId) -> Option<StreamKey> {
    let peer_key = peer.public_key()?;
    StreamKey::derive(seed, peer_key.ed25519_bytes()?)
}

async fn print_messages(messages: Channel, key: Arc<StreamKey>) {
    while let Some(received) = messages.recv().await {
        let Received::Message { body, .. } = received else { continue };
        match unframe(&body).and_then(|sealed| key.open(sealed)) {
            Some(text) => println!("{}", String::from_utf8_lossy(&text).replace(char::is_control, "?")),
            None => eprintln!("cannot decrypt a message"),
        }
    }
}

async fn greet_each(node: Node) {
    while let Ok(connection) = node.next_handshake().await {
        tokio::spawn(greet_one(connection, node.public_key().clone()));
    }
}

async fn greet_one(connection: Connection, own: PublicKey) {
    let ended = match greet(&connection, &own).await {
        Ok(()) => connection.finalize().await,
        Err(error) => {
            eprintln!("the handshake failed: {error}");
            connection.reject(REJECTED, "")
        }
    };
    if let Err(error) = ended {
        eprintln!("the handshake failed: {error}");
    }
}
