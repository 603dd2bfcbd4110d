//! Peers that speak the protocols of a relay by hand, so that a test has the raw streams of a circuit.

use std::assert_matches;

use bytes::Bytes;
use futures_util::{AsyncReadExt, future::join};
use septa_core::{PeerId, varint};
use septa_driver::{NodeBuilder, Stream, node::IncomingStreams};
use septa_nat::relay::{
    HOP, STOP,
    wire::{Answer, Hop, Status, Stop},
};

use super::{Internet, TestNode};

/// A public node without NAT traversal, which holds a reservation.
pub(super) struct Client {
    pub(super) host: TestNode,
    relay: PeerId,
    offers: IncomingStreams,
}

impl Client {
    pub(super) async fn new(
        internet: &Internet,
        relay: &TestNode,
        configure: impl FnOnce(NodeBuilder) -> NodeBuilder,
    ) -> Self {
        let host = internet.public(configure).await;
        let client = Self { offers: host.accept(STOP).unwrap(), relay: relay.peer_id(), host };
        client.host.connect_to(&relay.addr).await.unwrap();
        assert_eq!(client.ask(Hop::Reserve).await.0.status, Status::OK);
        client
    }

    pub(super) async fn ask(&self, request: Hop) -> (Answer, Stream) {
        let mut stream = self.host.open_stream(&self.relay, &[HOP]).await.unwrap();
        tell(&mut stream, &request.encode()).await;
        let Ok(Hop::Status(answer)) = Hop::decode(&hear(&mut stream).await) else { panic!("no status") };
        (answer, stream)
    }

    /// Opens a circuit, and returns the stream of this end and that of the target.
    pub(super) async fn circuit_to(&self, target: &mut Self) -> [Stream; 2] {
        let asking = async {
            let (answer, stream) = self.ask(Hop::Connect(target.host.peer_id())).await;
            assert_eq!(answer.status, Status::OK);
            stream
        };
        let accepting = async {
            let mut stream = target.offers.next().await.unwrap().stream;
            let offer = Stop::decode(&hear(&mut stream).await);
            assert_matches!(&offer, Ok(Stop::Connect(source, _)) if source.id == self.host.peer_id());
            tell(&mut stream, &Stop::Status(Status::OK).encode()).await;
            stream
        };
        join(asking, accepting).await.into()
    }
}

/// Sends a message after its length.
pub(super) async fn tell(stream: &mut Stream, message: &[u8]) {
    let mut framed = Vec::new();
    varint::encode_to(message.len() as u64, &mut framed);
    framed.extend_from_slice(message);
    stream.send(&framed).await.unwrap();
}

/// Reads a message, and no byte after it.
pub(super) async fn hear(stream: &mut Stream) -> Bytes {
    let mut prefix = Vec::new();
    loop {
        let mut byte = [0];
        stream.read_exact(&mut byte).await.unwrap();
        prefix.extend(byte);
        if let Some((len, _)) = varint::decode(&prefix, u16::MAX.into()).unwrap() {
            let mut message = vec![0; len as usize];
            stream.read_exact(&mut message).await.unwrap();
            return message.into();
        }
    }
}
