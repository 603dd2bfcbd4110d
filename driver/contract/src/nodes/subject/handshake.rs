//! The application handshake of a node under test.

use bytes::Bytes;
use septa_core::{Connection, ConnectionId, Instant, channel::handshake::Rejection, host::Event, node};

use super::node::{Inner, Subject};
use crate::embedded::Embedded;

pub(in crate::nodes) enum Handshake {
    Async(septa_driver::Connection),
    Host(Embedded, ConnectionId),
}

impl Subject {
    /// Waits for a connection whose handshake is to be made.
    pub(in crate::nodes) async fn next_handshake(&self) -> Handshake {
        match &self.inner {
            Inner::Async { node, .. } => Handshake::Async(node.next_handshake().await.unwrap()),
            Inner::Host { embedded, .. } => {
                let opened = embedded.event(|event| match event {
                    Event::Node(node::Event::Opened { connection, .. }) => Some(*connection),
                    _ => None,
                });
                Handshake::Host(embedded.clone(), opened.await)
            }
        }
    }
}

impl Handshake {
    pub(in crate::nodes) fn send(&self, message: &[u8]) {
        match self {
            Self::Async(connection) => connection.handshake_send(message).unwrap(),
            Self::Host(embedded, id) => with(embedded, *id, |core, now| core.handshake_send(now, message)).unwrap(),
        }
    }

    pub(in crate::nodes) async fn recv(&self) -> Bytes {
        match self {
            Self::Async(connection) => connection.handshake_recv().await.unwrap().unwrap(),
            Self::Host(embedded, id) => loop {
                if let Some(message) = with(embedded, *id, |core, _| core.handshake_recv()) {
                    return message;
                }
                embedded.event(|event| (*event == Event::HandshakeReadable { connection: *id }).then_some(())).await;
            },
        }
    }

    /// Accepts the peer. Only an async node waits for the peer's decision.
    pub(in crate::nodes) async fn finalize(&self) {
        match self {
            Self::Async(connection) => connection.finalize().await.unwrap(),
            Self::Host(embedded, id) => with(embedded, *id, |core, now| core.finalize(now)).unwrap(),
        }
    }

    /// Rejects the peer, and returns this end's record of that.
    pub(in crate::nodes) fn reject(&self, code: u8, reason: &str) -> Option<Rejection> {
        match self {
            Self::Async(connection) => connection.reject(code, reason).ok().and_then(|()| connection.rejection()),
            Self::Host(embedded, id) => {
                with(embedded, *id, |core, now| core.reject(now, code, reason).ok().and(core.rejection().cloned()))
            }
        }
    }
}

fn with<T>(embedded: &Embedded, id: ConnectionId, f: impl FnOnce(&mut Connection, Instant) -> T) -> T {
    embedded.with(|host, now, _| f(host.connection(id).unwrap(), now))
}
