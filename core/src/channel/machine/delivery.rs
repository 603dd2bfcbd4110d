//! The calls with which a sender learns whether its messages have arrived.

use core::task::Poll;

use super::{Channel, LossCursor, Returned};
use crate::{PeerId, node::Undelivered};

/// Stands for the messages that a channel had accepted for a peer at a call of [`Channel::flush`].
#[derive(Clone, Copy, Debug)]
#[must_use = "pass it to `poll_flush`"]
pub struct Flush {
    peer: PeerId,
    /// The number of the peer's queue, and the count of acknowledged messages to wait for.
    target: Option<(u64, u64)>,
    /// The serial number of the last loss that an earlier flush has returned.
    told_until: u64,
}

impl Channel {
    /// Begins to wait until the peer's application has taken every message that was accepted so far.
    pub fn flush(&mut self, peer: PeerId) -> Flush {
        Flush { peer, target: self.senders.flush_target(peer), told_until: self.reports.told_until(&peer) }
    }

    /// Ready once the peer has acknowledged the messages. After `Pending`, [`Flushed`](super::Event::Flushed) follows.
    ///
    /// Messages that [`WhenFull`](crate::channel::WhenFull) has dropped do not count.
    ///
    /// # Errors
    /// Messages were given up since the last flush, the peer refuses them, or its protocol has no acknowledgements.
    pub fn poll_flush(&mut self, flush: Flush) -> Poll<Result<(), Undelivered>> {
        if let Some(loss) = self.reports.tell_loss(&flush.peer, flush.told_until) {
            return Poll::Ready(Err(loss));
        }
        match flush.target {
            Some(target) => self.senders.poll_flushed(&self.setup, flush.peer, target),
            None => Poll::Ready(Ok(())),
        }
    }

    /// Whether [`poll_flush`](Self::poll_flush) would return a loss. Unlike that call, this does not count as telling it.
    pub fn has_loss_for(&self, flush: Flush) -> bool {
        self.reports.has_loss_after(&flush.peer, flush.told_until)
    }

    /// Takes the oldest message that the channel has given up. After `None`, [`Returned`](super::Event::Returned)
    /// follows.
    ///
    /// The node reports each batch of them as [`Undelivered`](crate::node::Event::Undelivered). Up to 32 MiB wait here,
    /// also after the channel has closed; then the oldest are discarded.
    pub fn take_returned(&mut self) -> Option<Returned> {
        let returned = self.reports.take_returned();
        self.awaits_returned |= returned.is_none();
        let returned = returned?;
        Some(Returned { body: self.codec.decode(returned.body).ok()?, ..returned })
    }

    /// Sets whether the messages in doubt are sent again when their receiver has restarted, instead of being handed
    /// back. Its application can then get a message twice. Default: false.
    pub fn set_at_least_once(&mut self, is_at_least_once: bool) {
        self.setup.is_at_least_once = is_at_least_once;
    }

    /// Whether the channel is closed, and every message was delivered or given up.
    #[doc(hidden)]
    pub fn is_settled(&self) -> bool {
        self.is_closed() && self.senders.is_empty()
    }

    /// Closes a channel that will get no more rounds, and hands back all its messages.
    #[doc(hidden)]
    pub fn abandon(&mut self) {
        self.close();
        self.senders.clear(&self.setup, &mut self.reports);
    }
}

/// For a scheduler whose handles share a channel.
#[doc(hidden)]
impl Channel {
    /// Returns the cursor for a new handle.
    pub fn loss_cursor(&self) -> LossCursor {
        self.reports.cursor()
    }

    /// Works like [`flush`](Self::flush), and includes the losses of which only other handles were told.
    pub fn flush_for(&mut self, cursor: &LossCursor, peer: PeerId) -> Flush {
        let flush = self.flush(peer);
        Flush { told_until: flush.told_until.min(cursor.told_until(&peer)), ..flush }
    }

    /// Works like [`poll_flush`](Self::poll_flush), and notes a loss in `cursor`.
    pub fn poll_flush_for(&mut self, cursor: &mut LossCursor, flush: Flush) -> Poll<Result<(), Undelivered>> {
        let outcome = self.poll_flush(flush);
        if let Poll::Ready(Err(_)) = outcome {
            self.reports.advance(cursor, flush.peer);
        }
        outcome
    }

    /// Polls the flush of a closed channel with the same name. Its losses fail the flush of this channel instead.
    pub fn poll_predecessor(&mut self, closed: &mut Self, flush: Flush) -> Poll<Result<(), Undelivered>> {
        // Another handle may have taken a loss over meanwhile.
        let told_until = closed.reports.told_until(&flush.peer);
        match closed.poll_flush(Flush { told_until, ..flush }) {
            Poll::Ready(Err(loss)) if !loss.is_queued => {
                self.reports.remember(flush.peer, loss);
                Poll::Ready(Ok(()))
            }
            outcome => outcome,
        }
    }
}
