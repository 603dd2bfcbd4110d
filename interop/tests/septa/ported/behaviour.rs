use std::{
    collections::VecDeque,
    io,
    task::{Context, Poll},
};

use futures::{AsyncReadExt, AsyncWriteExt, future::BoxFuture};
use libp2p::{
    InboundUpgrade, Multiaddr, OutboundUpgrade, PeerId, Stream,
    core::{Endpoint, UpgradeInfo, transport::PortUse},
    swarm::{
        ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, OneShotHandler, StreamUpgradeError,
        SubstreamProtocol, ToSwarm,
    },
};

pub(crate) struct Heights {
    pub(crate) own: u64,
    pub(crate) events: VecDeque<(PeerId, u64)>,
}

type Handler = OneShotHandler<Swap, Swap, u64>;

impl Heights {
    fn handler(&self) -> Handler {
        Handler::new(SubstreamProtocol::new(Swap(self.own), ()), Default::default())
    }
}

impl NetworkBehaviour for Heights {
    type ConnectionHandler = Handler;
    type ToSwarm = (PeerId, u64);

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<Handler, ConnectionDenied> {
        Ok(self.handler())
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<Handler, ConnectionDenied> {
        let mut handler = self.handler();
        handler.send_request(Swap(self.own));
        Ok(handler)
    }

    fn on_swarm_event(&mut self, _: FromSwarm) {}

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        _: ConnectionId,
        outcome: Result<u64, StreamUpgradeError<io::Error>>,
    ) {
        if let Ok(height) = outcome {
            self.events.push_back((peer, height));
        }
    }

    fn poll(&mut self, _: &mut Context) -> Poll<ToSwarm<(PeerId, u64), Swap>> {
        match self.events.pop_front() {
            Some(event) => Poll::Ready(ToSwarm::GenerateEvent(event)),
            None => Poll::Pending,
        }
    }
}

/// Sends this height on a stream, and receives that of the peer.
#[derive(Clone, Debug)]
pub(crate) struct Swap(u64);

impl UpgradeInfo for Swap {
    type Info = &'static str;
    type InfoIter = [&'static str; 1];

    fn protocol_info(&self) -> Self::InfoIter {
        ["/height/1"]
    }
}

impl OutboundUpgrade<Stream> for Swap {
    type Output = u64;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<u64>>;

    fn upgrade_outbound(self, mut stream: Stream, _: &'static str) -> Self::Future {
        Box::pin(async move {
            send(&mut stream, self.0).await?;
            receive(&mut stream).await
        })
    }
}

impl InboundUpgrade<Stream> for Swap {
    type Output = u64;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<u64>>;

    fn upgrade_inbound(self, mut stream: Stream, _: &'static str) -> Self::Future {
        Box::pin(async move {
            let height = receive(&mut stream).await?;
            send(&mut stream, self.0).await?;
            Ok(height)
        })
    }
}

async fn send(stream: &mut Stream, height: u64) -> io::Result<()> {
    stream.write_all(&height.to_be_bytes()).await?;
    stream.close().await
}

async fn receive(stream: &mut Stream) -> io::Result<u64> {
    let mut bytes = Vec::new();
    stream.take(9).read_to_end(&mut bytes).await?;
    let bytes = bytes.try_into().map_err(|_| io::ErrorKind::InvalidData)?;
    Ok(u64::from_be_bytes(bytes))
}
