//! Messages on a channel between two hosts, each on one thread with the event loop of the `mio` example.

#[path = "../../../../core/examples/event_loop/mod.rs"]
mod event_loop;

use std::{iter::from_fn, net::TcpListener, sync::Arc};

use septa_core::{
    Host, Identity, Multiaddr, PeerId,
    channel::{Channel, ChannelOptions, Received, TrySendError},
    connection,
    crypto::AwsLc,
    host::Running,
    node::{self, Intent, Node},
    noise::Credentials,
};
use septa_race_scenarios::{Failure, Messages, Network, Server, local_ip};

use self::event_loop::{
    EventLoop,
    system::{Clock, seed},
};
use crate::tcp::Tcp;

/// It runs only the scenario `channel`, which uses neither connections nor streams.
pub(crate) struct SeptaHost;

impl Network for SeptaHost {
    type Connection = ();
    type Stream = <Tcp as Network>::Stream;
    type Messages = Flow;

    fn new() -> Result<Self, Failure> {
        Ok(Self)
    }

    async fn listen(&self, server: Arc<Server>) -> Result<String, Failure> {
        let listener = TcpListener::bind((local_ip(), 0))?;
        let address = Multiaddr::from_socket_addr(listener.local_addr()?);
        let end = End::new(Some(listener))?;
        let address = address.with_peer(end.host.peer_id())?;
        std::thread::spawn(move || end.count().map_err(|error| server.failed(error)));
        Ok(address.to_string())
    }

    async fn dial(&self, _: &str) -> Result<(), Failure> {
        Err("a host runs only `channel`".into())
    }

    async fn open((): &()) -> Result<Self::Stream, Failure> {
        Err("a host runs only `channel`".into())
    }

    async fn messages(&self, address: &str) -> Result<Flow, Failure> {
        let (address, mut end) = (address.parse::<Multiaddr>()?, End::new(None)?);
        let peer = address.peer_id().ok_or("the address names no peer")?;
        end.host.node_mut().add_peer(end.sockets.now(), peer, &[address], Intent::Persistent)?;
        while end.host.connection_to(&peer).is_none() {
            end.turn()?;
        }
        Ok(Flow { end, peer })
    }

    async fn close((): ()) -> Result<(), Failure> {
        Ok(())
    }
}

struct End {
    sockets: EventLoop,
    host: Host,
    channel: Running<Channel>,
}

impl End {
    fn new(listener: Option<TcpListener>) -> Result<Self, Failure> {
        let (sockets, identity) = (EventLoop::new(Clock::start(), listener)?, Identity::generate(seed()?));
        let (now, credentials) = (sockets.now(), Credentials::new(&identity, Arc::new(AwsLc), seed()?));
        let node = Node::new(node::Config::default(), identity.peer_id(), now, seed()?)?;
        let mut host = Host::new(node, connection::Config::default(), credentials.into(), now, seed()?)?;
        let channel = host.run(now, Channel::named(host.peer_id(), "race", ChannelOptions::default())?)?;
        Ok(Self { sockets, host, channel })
    }

    /// Sends what is queued, and waits for the sockets unless the channel has news.
    fn turn(&mut self) -> Result<(), Failure> {
        while self.sockets.next_event(&mut self.host).is_some() {}
        if from_fn(|| self.host.next_event(self.channel)).count() == 0 {
            self.sockets.wait(&mut self.host)?;
        }
        Ok(())
    }

    /// Counts messages. An empty one requests the count.
    fn count(mut self) -> Result<(), Failure> {
        let mut count: u64 = 0;
        loop {
            let channel = &mut self.host[self.channel];
            while let Some(received) = channel.recv() {
                match received {
                    Received::Message { peer, body, .. } if body.is_empty() => {
                        channel.try_send(peer, std::mem::take(&mut count).to_be_bytes())?;
                    }
                    Received::Message { .. } => count += 1,
                    other => return Err(format!("{other:?}").into()),
                }
            }
            self.turn()?;
        }
    }
}

/// The sending end. It blocks the worker that polls it.
pub(crate) struct Flow {
    end: End,
    peer: PeerId,
}

impl Messages for Flow {
    async fn send(&mut self, message: &[u8]) -> Result<(), Failure> {
        self.send_copies(message, 1).await
    }

    async fn send_copies(&mut self, message: &[u8], mut count: usize) -> Result<(), Failure> {
        let mut channel = &mut self.end.host[self.end.channel];
        while count > 0 {
            match channel.try_send(self.peer, message) {
                Ok(_) => count -= 1,
                Err(TrySendError::Full { .. }) => {
                    self.end.turn()?;
                    channel = &mut self.end.host[self.end.channel];
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    async fn finish(mut self) -> Result<u64, Failure> {
        self.send(&[]).await?;
        loop {
            match self.end.host[self.end.channel].recv() {
                Some(Received::Message { body, .. }) => return Ok(u64::from_be_bytes(body.as_ref().try_into()?)),
                Some(other) => return Err(format!("no count but {other:?}").into()),
                None => self.end.turn()?,
            }
        }
    }
}
