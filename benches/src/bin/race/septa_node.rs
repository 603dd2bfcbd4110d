//! Messages on a channel between two nodes of Septa on tokio, with their defaults.

use std::{marker::PhantomData, sync::Arc};

use septa_core::{Identity, PeerId, ProtocolId};
use septa_driver::{Channel, Connection, Node, Runtime as _, Stream, channel::Received};
use septa_race_scenarios::{Failure, Messages, Network, Server};
use septa_tokio::TokioRuntime;

use crate::septa::{Septa, Setup};

const PROTOCOL: ProtocolId = ProtocolId::from_static("/race/1");

/// Maximum number of messages that the receiver takes at once.
const BATCH: usize = 256;

/// With `IS_BATCHED`, it uses `send_many` and `recv_many`.
pub(crate) struct SeptaNode<S, const IS_BATCHED: bool> {
    node: Node,
    channel: Channel,
    setup: PhantomData<S>,
}

impl<S: Setup, const IS_BATCHED: bool> Network for SeptaNode<S, IS_BATCHED> {
    type Connection = Connection;
    type Stream = Stream;
    type Messages = ChannelMessages;

    fn new() -> Result<Self, Failure> {
        let identity = Identity::generate(TokioRuntime::current()?.seed());
        let node = septa_tokio::build_node(S::node(Node::builder(identity)))?;
        Ok(Self { channel: node.channel("race")?, node, setup: PhantomData })
    }

    async fn listen(&self, server: Arc<Server>) -> Result<String, Failure> {
        let address = self.node.bind(S::listen_addr()).await?;
        tokio::spawn(count(self.channel.clone(), server, IS_BATCHED));
        Ok(address.to_string())
    }

    async fn dial(&self, address: &str) -> Result<Connection, Failure> {
        Ok(self.node.connect_to(&address.parse()?).await?)
    }

    async fn open(connection: &Connection) -> Result<Stream, Failure> {
        Ok(connection.open_stream(&[PROTOCOL]).await?)
    }

    async fn messages(&self, address: &str) -> Result<ChannelMessages, Failure> {
        let peer = self.dial(address).await?.peer_id();
        Ok(ChannelMessages { channel: self.channel.clone(), peer, is_batched: IS_BATCHED })
    }

    async fn close(connection: Connection) -> Result<(), Failure> {
        Septa::<S>::close(connection).await
    }
}

/// Messages on a channel. An empty message requests the count.
pub(crate) struct ChannelMessages {
    channel: Channel,
    peer: PeerId,
    is_batched: bool,
}

impl Messages for ChannelMessages {
    async fn send(&mut self, message: &[u8]) -> Result<(), Failure> {
        self.channel.send(self.peer, message).await?;
        Ok(())
    }

    async fn send_copies(&mut self, message: &[u8], count: usize) -> Result<(), Failure> {
        if self.is_batched {
            self.channel.send_many(self.peer, &mut vec![message; count]).await?;
        } else {
            for _ in 0..count {
                self.send(message).await?;
            }
        }
        Ok(())
    }

    async fn finish(self) -> Result<u64, Failure> {
        self.channel.send(self.peer, &[]).await?;
        match self.channel.recv().await {
            Some(Received::Message { body, .. }) => Ok(u64::from_be_bytes(body.as_ref().try_into()?)),
            other => Err(format!("no count but {other:?}").into()),
        }
    }
}

async fn count(channel: Channel, server: Arc<Server>, is_batched: bool) {
    let (mut count, mut batch) = (0_u64, Vec::new());
    let mut handle = |received| match received {
        Received::Message { peer, body, .. } if body.is_empty() => {
            if let Err(error) = channel.try_send(peer, std::mem::take(&mut count).to_be_bytes()) {
                server.failed(error);
            }
        }
        Received::Message { .. } => count += 1,
        other => server.failed(format_args!("{other:?}")),
    };
    while is_batched && channel.recv_many(&mut batch, BATCH).await > 0 {
        batch.drain(..).for_each(&mut handle);
    }
    while let Some(received) = channel.recv().await {
        handle(received);
    }
}
