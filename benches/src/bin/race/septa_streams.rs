//! Streams between two nodes of Septa on tokio, as the guide shows them.

use std::sync::Arc;

use septa_core::{Identity, PeerId};
use septa_driver::{Node, Runtime as _, Stream};
use septa_race_scenarios::{Failure, Network, Server, StreamMessages};
use septa_tokio::TokioRuntime;

use crate::septa::{Setup as _, WithTls};

const PROTOCOL: &str = "/race/1";

/// Uses `Node::serve` and `Node::open`, which waits until the peer has accepted the protocol. Its cipher is quinn's.
pub(crate) struct SeptaStreams(Node);

impl Network for SeptaStreams {
    type Connection = (Node, PeerId);
    type Stream = Stream;
    type Messages = StreamMessages<Self>;

    fn new() -> Result<Self, Failure> {
        let identity = Identity::generate(TokioRuntime::current()?.seed());
        Ok(Self(septa_tokio::build_node(WithTls::node(Node::builder(identity)))?))
    }

    async fn listen(&self, server: Arc<Server>) -> Result<String, Failure> {
        self.0.serve(PROTOCOL, move |_peer, stream| {
            let server = server.clone();
            async move {
                server.serve::<Self>(stream).await;
                Ok(())
            }
        })?;
        Ok(self.0.bind(WithTls::listen_addr()).await?.to_string())
    }

    async fn dial(&self, address: &str) -> Result<(Node, PeerId), Failure> {
        let peer = self.0.connect_to(&address.parse()?).await?.peer_id();
        Ok((self.0.clone(), peer))
    }

    async fn open((node, peer): &(Node, PeerId)) -> Result<Stream, Failure> {
        Ok(node.open(*peer, PROTOCOL).await?)
    }

    async fn messages(&self, address: &str) -> Result<StreamMessages<Self>, Failure> {
        StreamMessages::dial(self, address).await
    }

    /// The node keeps its one connection for the next run.
    async fn close(_: (Node, PeerId)) -> Result<(), Failure> {
        Ok(())
    }
}
