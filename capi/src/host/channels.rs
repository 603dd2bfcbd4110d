//! Named channels of messages.

use septa_core::{
    channel::{Channel, ChannelOptions, Event, Received},
    host,
};

use super::{
    Host, Running,
    mailboxes::{Key, Kind, message, unknown},
};
use crate::{ErrorKind, Message, Output, Result, parse_peer};

impl Host {
    /// Returns the handle of the channel `name`, which the first call opens.
    pub fn channel(&mut self, now: u64, name: &str) -> Result<u64> {
        let (running, now) = self.at(now)?;
        let channel = Channel::named(running.identity.peer_id(), name, ChannelOptions::default())
            .map_err(|error| ErrorKind::Invalid.because(error))?;
        running.name(channel.protocol().clone(), |core| Ok(Kind::Channel(core.run(now, channel)?)))
    }

    /// Queues a message for a peer, without dialing it. If this is blocked, [`Output::Sendable`] follows.
    pub fn send(&mut self, now: u64, channel: u64, peer: &str, data: &[u8]) -> Result<()> {
        let (running, _) = self.at(now)?;
        let Some(Kind::Channel(channel)) = running.kind(channel) else { return Err(unknown("channel")) };
        running.check_not_stopping().map_err(|error| ErrorKind::Ended.because(error))?;
        running.core[channel].try_send(parse_peer(peer)?, data)?;
        Ok(())
    }
}

impl Running {
    pub(super) fn next_of_channel(&mut self, channel: host::Running<Channel>) -> Result<Option<Message>> {
        loop {
            match self.core[channel].recv() {
                Some(Received::Message { peer, body, .. }) => return Ok(Some(message(peer, body))),
                Some(Received::Lost { peer, .. }) => {
                    let cause = format!("a message on {} may not have arrived", self.core[channel].protocol());
                    self.pending.extend(self.mailboxes.dropped(&Key::Machine(channel.id()), Some(peer), cause));
                }
                Some(_) => {}
                None if self.core[channel].is_closed() => return Err(ErrorKind::Ended.because("the channel is closed")),
                None => return Ok(None),
            }
        }
    }

    pub(super) fn handle_channel(&mut self, channel: host::Running<Channel>, event: Event) -> Option<Output> {
        let key = Key::Machine(channel.id());
        match event {
            Event::Readable => self.mailboxes.receivable(&key),
            Event::Ready(peer) => self.mailboxes.sendable(&key, Some(peer)),
            Event::PeerGone(peer) => {
                let protocol = self.core[channel].protocol();
                let cause = format!("the peer did not connect, so its messages on {protocol} were dropped");
                self.pending.extend(self.mailboxes.sendable(&key, Some(peer)));
                self.mailboxes.dropped(&key, Some(peer), cause)
            }
            _ => None,
        }
    }
}
