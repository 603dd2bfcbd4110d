//! Messages on a channel between two hosts, each on one thread with the sockets of the feature `mio`.

use std::sync::Arc;

use septa_core::{
    Host, PeerId,
    channel::{Channel, ChannelOptions, Received, TrySendError},
    host::Running,
};
use septa_driver::{adapter::new_identity, mio::Sockets};
use septa_race_scenarios::{Failure, Messages, Network, Server, local_ip};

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
        let mut end = End::new()?;
        let address = end.sockets.bind(&mut end.host, format!("tcp://{}:0", local_ip()))?;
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
        let mut end = End::new()?;
        let peer = end.host.keep(end.sockets.now(), address)?;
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
    sockets: Sockets,
    host: Host,
    channel: Running<Channel>,
}

impl End {
    fn new() -> Result<Self, Failure> {
        let (mut host, sockets) = septa_driver::mio::start(new_identity()?)?;
        let channel = host.run(sockets.now(), Channel::named(host.peer_id(), "race", ChannelOptions::default())?)?;
        Ok(Self { sockets, host, channel })
    }

    /// Runs the host until its next event.
    fn turn(&mut self) -> Result<(), Failure> {
        self.sockets.wait(&mut self.host, None)?;
        while self.host.next_event(self.channel).is_some() {}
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
