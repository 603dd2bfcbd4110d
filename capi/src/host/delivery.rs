//! How a program learns whether its data has arrived: reports of losses, flushes, and messages that are handed back.

use std::task::Poll;

use bytes::Bytes;
use septa_core::{channel::Returned, node::Undelivered};

use super::{
    Host, Running,
    mailboxes::{Key, Kind, message},
};
use crate::{Error, ErrorKind, Message, Output, Result, parse_peer};

impl Host {
    /// Begins to wait until a peer's program has taken every message that the channel has accepted for it so far.
    ///
    /// Returns a handle from which to [receive](Self::receive) an empty message or the error, and which must be
    /// [closed](Self::close).
    pub fn flush(&mut self, channel: u64, peer: &str) -> Result<u64> {
        let running = self.running()?;
        let channel = running.channel(channel)?;
        let peer = parse_peer(peer)?;
        if running.mailboxes.len() >= running.max_held_streams {
            return Err(ErrorKind::Limit.because("max_held_streams is reached; close flushes that have ended"));
        }

        let flush = running.core[channel].flush(peer);
        let handle = running.add_mailbox(Kind::Flush(channel, flush, peer));
        running.mailboxes.due_flushes.insert(handle);
        Ok(handle)
    }

    /// Takes the oldest message that a channel has given up. If this is blocked, [`Output::Dropped`] announces more.
    pub fn take_returned(&mut self, channel: u64) -> Result<Returned> {
        let returned = self.next_returned(channel)?.take().ok_or(ErrorKind::Blocked)?;
        Ok(*returned)
    }

    /// Returns the place of the message that [`take_returned`](Self::take_returned) would return.
    pub(crate) fn next_returned(&mut self, handle: u64) -> Result<&mut Option<Box<Returned>>> {
        let running = self.running()?;
        let channel = running.channel(handle)?;
        let next = &mut running.mailboxes.get(handle)?.returned;
        if next.is_none() {
            *next = running.core[channel].take_returned().map(Box::new);
        }
        Ok(next)
    }

    /// Sets whether a channel sends the messages in doubt again when their receiver has restarted. Default: false.
    pub fn set_at_least_once(&mut self, channel: u64, is_at_least_once: bool) -> Result<()> {
        let running = self.running()?;
        let channel = running.channel(channel)?;
        running.core[channel].set_at_least_once(is_at_least_once);
        Ok(())
    }
}

impl Running {
    /// Returns the outcome of a flush, once it has one.
    pub(super) fn poll_flush(&mut self, handle: u64) -> Option<Result<Message>> {
        let Kind::Flush(channel, flush, peer) = self.kind(handle)? else { return None };
        let Poll::Ready(outcome) = self.core[channel].poll_flush(flush) else { return None };
        Some(outcome.map(|()| message(peer, Bytes::new())).map_err(|report| Error::undelivered(&report)))
    }

    /// Stores and announces the outcome of a flush, if it is new.
    pub(super) fn announce_flush(&mut self, handle: u64) -> Option<Output> {
        let mailbox = self.mailboxes.find_handle(handle).filter(|mailbox| mailbox.next.is_none())?;
        let Kind::Flush(channel, flush, peer) = mailbox.kind else { return None };
        // A loss stays in the channel until the program receives it, because the program can still cancel the flush.
        if !self.core[channel].has_loss_for(flush) {
            self.mailboxes.find_handle(handle)?.next = Some(self.poll_flush(handle)?);
        }
        self.mailboxes.receivable(&Key::Flush(channel.id(), peer, handle))
    }

    pub(super) fn translate_report(&mut self, report: &Undelivered) -> Output {
        let named = self.named.iter().find(|(protocol, _)| Some(protocol) == report.protocol.as_ref());
        let handle = named.map_or(0, |(_, handle)| *handle);
        let user = self.mailboxes.find_handle(handle).map_or(0, |mailbox| mailbox.user);
        Output::Dropped { handle, user, peer: report.peer, error: Error::undelivered(report) }
    }
}
