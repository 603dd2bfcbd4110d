//! Answers the pings of peers.

use septa_core::{
    connection::codes,
    protocol::ping::{Listener, PAYLOAD_LEN},
};

use super::Answered;
use crate::connection::Stream;

pub(super) async fn answer(_answered: &Answered, mut stream: Stream) {
    let mut listener = Listener::new();
    if echo_pings(&mut listener, &mut stream).await.is_none() {
        stream.reset(codes::stream::PROTOCOL_VIOLATION);
    }
}

/// Echoes until the peer is done; `None` if the stream fails.
async fn echo_pings(listener: &mut Listener, stream: &mut Stream) -> Option<()> {
    let mut buffer = [0; PAYLOAD_LEN];
    let mut echo = [0; PAYLOAD_LEN];
    while !listener.is_finished() {
        let count = stream.read(&mut buffer).await.ok()?;
        if count == 0 {
            listener.handle_eof().ok()?;
        }
        let mut rest = buffer.get(..count)?;
        loop {
            let taken = listener.handle_recv(rest).ok()?;
            rest = rest.get(taken..)?;
            while listener.wants_transmit() {
                let length = listener.poll_transmit(&mut echo);
                stream.write_all(echo.get(..length)?).await.ok()?;
            }
            if rest.is_empty() {
                break;
            }
        }
    }
    stream.finish().ok()
}
