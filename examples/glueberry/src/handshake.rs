//! The handshake that Glueberry's README gives to applications. Both ends run it at once, and again on each connection.

use futures_util::{AsyncReadExt, AsyncWriteExt};
use septa::{Connection, ProtocolId, PublicKey, Stream, protocol::Role};

use crate::{frame, unframe};

/// The protocol of the handshake stream.
pub const HANDSHAKE: ProtocolId = ProtocolId::from_static("/glueberry/stream/handshake/1.0.0");

const HELLO: u8 = 1;
const PUBLIC_KEY: u8 = 2;
const COMPLETE: u8 = 3;

/// Longest message: its kind, a key and the inner length. It fits the outer length into one byte.
const MAX_LEN: usize = 1 + 1 + 32;

/// The peer has broken the rules of the handshake.
#[derive(PartialEq, Eq, Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The peer sent something other than a handshake message.
    #[error("the peer sent a malformed message")]
    Malformed,
    /// The peer sent a key that differs from its connection's. Glueberry does not check this.
    #[error("the peer sent the key of another peer")]
    ForeignKey,
}

/// Runs the handshake on a connection that `Node::next_handshake` has returned. `own` is this node's key.
///
/// # Errors
/// A [`HandshakeError`], or a failure of the stream.
pub async fn greet(connection: &Connection, own: &PublicKey) -> septa::Result<()> {
    let own_key = own.ed25519_bytes().ok_or("Glueberry accepts only Ed25519 keys")?;

    // A dialed Glueberry node notices a connection only when this stream opens.
    let mut stream = match connection.role() {
        Role::Dialer => connection.open_stream(&[HANDSHAKE]).await?,
        Role::Listener => connection.accept_stream().await?,
    };
    send(&mut stream, HELLO, &[]).await?;

    let mut has_peer_key = false;
    let mut is_peer_done = false;
    while !(has_peer_key && is_peer_done) {
        let message = receive(&mut stream).await?;
        match message.as_slice() {
            [HELLO, ..] => send(&mut stream, PUBLIC_KEY, own_key).await?,
            [PUBLIC_KEY, key @ ..] => {
                if !is_key_of_peer(connection, key) {
                    return Err(HandshakeError::ForeignKey.into());
                }
                send(&mut stream, COMPLETE, &[]).await?;
                has_peer_key = true;
            }
            [COMPLETE, ..] => is_peer_done = true,
            _ => return Err(HandshakeError::Malformed.into()),
        }
    }

    stream.close().await?;
    Ok(())
}

fn is_key_of_peer(connection: &Connection, claimed: &[u8]) -> bool {
    let Some(proven) = connection.remote_public_key() else { return false };
    proven.ed25519_bytes().is_some_and(|proven| proven == claimed)
}

async fn send(stream: &mut Stream, kind: u8, body: &[u8]) -> septa::Result<()> {
    let mut message = vec![kind];
    message.extend_from_slice(body);

    let inner = frame(&message);
    stream.send(&frame(&inner)).await?;
    Ok(())
}

async fn receive(stream: &mut Stream) -> septa::Result<Vec<u8>> {
    let mut prefix = [0];
    stream.read_exact(&mut prefix).await?;
    let len = usize::from(prefix[0]);
    if len > MAX_LEN {
        return Err(HandshakeError::Malformed.into());
    }

    let mut inner = vec![0; len];
    stream.read_exact(&mut inner).await?;
    let message = unframe(&inner).ok_or(HandshakeError::Malformed)?;
    Ok(message.to_vec())
}
