//! Named channels of messages.

use septa_core::{
    channel::{Channel, ChannelOptions, Event, Received},
    host,
};

use super::{
    Host, Running,
    mailboxes::{Key, Kind, message, unknown},
};
use crate::{ErrorKind, Message, Output, Result};

impl Host {
    /// Returns the handle of the channel `name`, which the first call opens.
    pub fn channel(&mut self, now: u64, name: &str) -> Result<u64> {
        let (running, now) = self.at(now)?;
        let mut options = ChannelOptions::default();
        options.config.max_message_len = running.max_message_len;

        let channel = Channel::named(running.identity.peer_id(), name, options)
            .map_err(|error| ErrorKind::Invalid.because(error))?;
        running.name(channel.protocol().clone(), |core| Ok(Kind::Channel(core.run(now, channel)?)))
    }

    /// Queues a message for a peer, without dialing it. If this is blocked, [`Output::Sendable`] follows.
    pub fn send(&mut self, now: u64, channel: u64, peer: &str, data: &[u8]) -> Result<()> {
        let (running, _) = self.at(now)?;
        let machine = running.channel(channel)?;
        let peer = running.peer_ids.parse(peer)?;

        running.core[machine].try_send(peer, data)?;
        Ok(())
    }
}

impl Running {
    pub(super) fn channel(&self, handle: u64) -> Result<host::Running<Channel>> {
        match self.kind(handle) {
            Some(Kind::Channel(channel)) => Ok(channel),
            _ => Err(unknown("channel")),
        }
    }

    pub(super) fn next_of_channel(&mut self, channel: host::Running<Channel>) -> Result<Option<Message>> {
        loop {
            match self.core[channel].recv() {
                Some(Received::Message { peer, body, .. }) => return Ok(Some(message(peer, body))),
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
            Event::Flushed(peer) => {
                self.mailboxes.wake_flushes(channel.id(), peer);
                None
            }
            _ => None,
        }
    }
}
