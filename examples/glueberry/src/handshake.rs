//! The handshake that Glueberry's README gives to applications. Both ends run it at once, and again on each connection.

use std::io;

use futures_util::{AsyncReadExt, AsyncWriteExt};
use septa_tokio::{CloseReason, Connection, OpenStreamError, ProtocolId, PublicKey, Stream, septa_core::Role};

use crate::{frame, unframe};

/// The protocol of the handshake stream.
pub const HANDSHAKE: ProtocolId = ProtocolId::from_static("/glueberry/stream/handshake/1.0.0");

const HELLO: u8 = 1;
const PUBLIC_KEY: u8 = 2;
const COMPLETE: u8 = 3;

/// Longest message: its kind, a key and the inner length. It fits the outer length into one byte.
const MAX_LEN: usize = 1 + 1 + 32;

/// Why a handshake has failed.
#[derive(Debug)]
pub enum HandshakeError {
    /// The stream could not be opened.
    Open(OpenStreamError),
    /// The connection was lost.
    Lost(CloseReason),
    /// The peer has ended the stream early.
    Stream(io::Error),
    /// The peer sent something other than a handshake message.
    Malformed,
    /// The peer sent a key that differs from its connection's. Glueberry does not check this.
    ForeignKey,
}

/// Runs the handshake on a connection that `Node::next_handshake` has returned. `own` is this node's key.
///
/// # Errors
/// See [`HandshakeError`].
pub async fn greet(connection: &Connection, own: &PublicKey) -> Result<(), HandshakeError> {
    // A dialed Glueberry node notices a connection only when this stream opens.
    let mut stream = match connection.role() {
        Role::Dialer => connection.open_stream(&[HANDSHAKE]).await.map_err(HandshakeError::Open)?,
        Role::Listener => connection.accept_stream().await.map_err(HandshakeError::Lost)?,
    };
    send(&mut stream, &[HELLO]).await?;
    let (mut is_prepared, mut is_complete) = (false, false);
    while !(is_prepared && is_complete) {
        let message = receive(&mut stream).await?;
        match message.split_first() {
            Some((&HELLO, _)) => {
                let key = own.ed25519_bytes().expect("a node's own key is Ed25519");
                send(&mut stream, &[&[PUBLIC_KEY], &key[..]].concat()).await?;
            }
            Some((&PUBLIC_KEY, key)) => {
                let expected = connection.remote_public_key();
                if expected.as_ref().and_then(PublicKey::ed25519_bytes).is_none_or(|expected| expected != key) {
                    return Err(HandshakeError::ForeignKey);
                }
                send(&mut stream, &[COMPLETE]).await?;
                is_prepared = true;
            }
            Some((&COMPLETE, _)) => is_complete = true,
            _ => return Err(HandshakeError::Malformed),
        }
    }
    stream.close().await.map_err(HandshakeError::Stream)
}

async fn send(stream: &mut Stream, message: &[u8]) -> Result<(), HandshakeError> {
    stream.write_all(&frame(&frame(message))).await.map_err(HandshakeError::Stream)?;
    stream.flush().await.map_err(HandshakeError::Stream)
}

async fn receive(stream: &mut Stream) -> Result<Vec<u8>, HandshakeError> {
    let mut len = [0];
    stream.read_exact(&mut len).await.map_err(HandshakeError::Stream)?;
    let mut framed = [0; MAX_LEN];
    let framed = framed.get_mut(..len[0].into()).ok_or(HandshakeError::Malformed)?;
    stream.read_exact(framed).await.map_err(HandshakeError::Stream)?;
    unframe(framed).map(<[u8]>::to_vec).ok_or(HandshakeError::Malformed)
}
