//! Channels of a node under test.

use septa_core::{
    ProtocolId,
    channel::{self, ChannelOptions, CompressionLevel, Event, OutboxStats, Received, SendError, TrySendError},
};

use super::{
    hosted::Hosted,
    node::{Inner, Subject},
};

const NAME: &str = "contract";
const FOREIGN: ProtocolId = ProtocolId::from_static("/test/channel/1");

/// The wire protocol of a channel.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::nodes) enum Form {
    Named,
    Compressed,
    Shared,
    OneWay,
}

impl Form {
    /// The protocol, as the manual defines it.
    pub(in crate::nodes) fn protocol(self) -> ProtocolId {
        match self {
            Self::Named => ProtocolId::from_static("/septa/channel/contract/1.0.0"),
            Self::Compressed => ProtocolId::from_static("/septa/channel/contract/1.0.0/zstd"),
            Self::Shared | Self::OneWay => FOREIGN,
        }
    }
}

pub(in crate::nodes) enum Channel {
    Async(septa_driver::channel::Channel),
    Host(Hosted<channel::Channel>),
}

/// Why a message was not queued.
#[derive(PartialEq, Eq, Debug)]
pub(in crate::nodes) enum Unsent {
    PeerGone,
    Other(SendError),
}

impl Subject {
    pub(in crate::nodes) fn channel(&self, form: Form, mut options: ChannelOptions) -> Channel {
        options.compression = (form == Form::Compressed).then(|| CompressionLevel::new(1).unwrap());
        match &self.inner {
            Inner::Async { node, .. } => Channel::Async(match form {
                Form::Named | Form::Compressed => node.channel_with(NAME, options).unwrap(),
                Form::Shared => node.shared_channel(FOREIGN, options).unwrap(),
                Form::OneWay => node.one_way_channel(FOREIGN, options).unwrap(),
            }),
            Inner::Host { embedded, .. } => {
                let machine = match form {
                    Form::Named | Form::Compressed => channel::Channel::named(self.id, NAME, options),
                    Form::Shared => channel::Channel::shared(self.id, FOREIGN, options),
                    Form::OneWay => channel::Channel::one_way(self.id, FOREIGN, options),
                };
                Channel::Host(Hosted::run(embedded, |host, now| host.run(now, machine.unwrap()).unwrap()))
            }
        }
    }
}

impl Channel {
    pub(in crate::nodes) fn try_send(&self, to: &Subject, message: &[u8]) -> Result<(), TrySendError> {
        match self {
            Self::Async(channel) => channel.try_send(to.id, message).map(drop),
            Self::Host(hosted) => hosted.with(|channel, _| channel.try_send(to.id, message)).map(drop),
        }
    }

    /// Waits while the queue is full.
    pub(in crate::nodes) async fn send(&self, to: &Subject, message: &[u8]) -> Result<(), Unsent> {
        match self {
            Self::Async(channel) => match channel.send(to.id, message).await {
                Err(SendError::PeerGone { .. }) => Err(Unsent::PeerGone),
                sent => sent.map(drop).map_err(Unsent::Other),
            },
            Self::Host(hosted) => loop {
                match self.try_send(to, message) {
                    Ok(()) => return Ok(()),
                    Err(TrySendError::Failed(error)) => return Err(Unsent::Other(error)),
                    Err(_) => {}
                }
                let ready = hosted.event(|event| match event {
                    Event::Ready(peer) if *peer == to.id => Some(Ok(())),
                    Event::PeerGone(peer) if *peer == to.id => Some(Err(Unsent::PeerGone)),
                    _ => None,
                });
                ready.await?;
            },
        }
    }

    pub(in crate::nodes) async fn recv(&self) -> Received {
        match self {
            Self::Async(channel) => channel.recv().await.unwrap(),
            Self::Host(hosted) => loop {
                match hosted.with(|channel, _| channel.recv()) {
                    Some(received) => return received,
                    None => hosted.event(|event| (*event == Event::Readable).then_some(())).await,
                }
            },
        }
    }

    /// The counters of all queues.
    pub(in crate::nodes) fn stats(&self) -> OutboxStats {
        match self {
            Self::Async(channel) => channel.totals().0,
            Self::Host(hosted) => hosted.with(|channel, _| channel.totals().0),
        }
    }

    pub(in crate::nodes) fn close(&self) {
        match self {
            Self::Async(channel) => channel.close(),
            Self::Host(hosted) => hosted.with(|channel, _| channel.close()),
        }
    }
}
