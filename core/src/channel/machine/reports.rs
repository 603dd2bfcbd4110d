//! Holds what the application has yet to learn about undelivered messages, and those messages.

use alloc::{collections::VecDeque, vec::Vec};
use core::mem;

use bytes::Bytes;

use crate::{
    PeerId,
    collections::OrdMap,
    node::{Undelivered, Unreturned},
};

/// Maximum number of bytes of messages that wait to be handed back, including their entries. Beyond it, the oldest are
/// discarded, but none of the latest report. Stops an application that never takes them from filling memory.
pub(super) const MAX_RETURNED_BYTES: usize = 32 * 1024 * 1024;
/// Maximum number of peers whose last loss is remembered for a flush. Beyond it, the oldest is forgotten. Stops
/// throwaway identities from filling memory.
pub(super) const MAX_LOSSES: usize = 4096;

/// A message that a channel has accepted and has given up delivering.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Returned {
    /// The intended receiver.
    pub peer: PeerId,
    /// The message.
    pub body: Bytes,
    /// Whether the peer may have taken it. If not, sending it again cannot double it.
    pub is_in_doubt: bool,
}

#[derive(Default)]
pub(super) struct Reports {
    /// Reports for the node, until the end of the round.
    pub(super) pending: Vec<Undelivered>,
    /// The bodies are in their wire form.
    returned: VecDeque<(Returned, Unreturned)>,
    returned_bytes: usize,
    losses: OrdMap<PeerId, Loss>,
    /// The peers in `losses`, by the serial number of their loss.
    loss_order: OrdMap<u64, PeerId>,
    last_serial: u64,
    /// These replace [`MAX_RETURNED_BYTES`] and [`MAX_LOSSES`] on a host with a bounded heap.
    pub(super) max_returned_bytes: Option<usize>,
    pub(super) max_losses: Option<usize>,
}

/// The losses of one peer since a flush last returned one.
struct Loss {
    report: Undelivered,
    serial: u64,
    /// The serial number of the peer's last loss that a flush has returned; 0 if there is none.
    told_until: u64,
    /// The serial number of the peer's last loss with messages in doubt; 0 if there is none.
    last_in_doubt: u64,
}

impl Loss {
    fn is_told(&self) -> bool {
        self.told_until == self.serial
    }
}

/// The losses that one handle of a shared channel knows of.
///
/// As with `fsync` on Linux, each handle that exists at a loss gets the error once.
#[derive(Debug)]
pub struct LossCursor {
    /// The serial number of the last loss before the handle was created.
    since: u64,
    /// For each peer, that of the last loss which a flush of the handle has returned. At most [`MAX_LOSSES`].
    told: OrdMap<PeerId, u64>,
}

impl LossCursor {
    pub(super) fn told_until(&self, peer: &PeerId) -> u64 {
        self.told.get(peer).copied().unwrap_or(self.since)
    }
}

impl Reports {
    /// Reports messages that the channel has given up.
    pub(super) fn lose(&mut self, peer: PeerId, mut report: Undelivered) {
        // One flush returns all losses of the peer, so they share a count.
        report.unreturned = self.unreturned(&peer);
        report.unreturned.add(usize::try_from(report.messages).unwrap_or(usize::MAX).max(1));
        self.pending.push(report.clone());
        self.remember(peer, report);
    }

    /// The count of the peer's messages that are lost, and that no call has returned.
    fn unreturned(&self, peer: &PeerId) -> Unreturned {
        let unreturned = self.losses.get(peer).map(|loss| &loss.report.unreturned);
        unreturned.filter(|unreturned| unreturned.is_open()).cloned().unwrap_or_default()
    }

    /// Makes the next flush for the peer fail.
    pub(super) fn remember(&mut self, peer: PeerId, mut report: Undelivered) {
        if !report.unreturned.has_count() {
            report.unreturned = self.unreturned(&peer);
        }

        let mut told_until = 0;
        let mut last_in_doubt = 0;
        if let Some(earlier) = self.losses.remove(&peer) {
            told_until = earlier.told_until;
            last_in_doubt = earlier.last_in_doubt;
            self.loss_order.remove(&earlier.serial);
            if !earlier.is_told() {
                report.messages = report.messages.saturating_add(earlier.report.messages);
                report.is_in_doubt |= earlier.report.is_in_doubt;
            }
        }
        if self.losses.len() >= self.max_losses.unwrap_or(MAX_LOSSES)
            && let Some((_, oldest)) = self.loss_order.pop_first()
        {
            self.losses.remove(&oldest);
        }
        self.last_serial = self.last_serial.saturating_add(1);
        if report.is_in_doubt {
            last_in_doubt = self.last_serial;
        }
        self.loss_order.insert(self.last_serial, peer);
        self.losses.insert(peer, Loss { report, serial: self.last_serial, told_until, last_in_doubt });
    }

    /// Returns the serial number up to which a flush that begins now ignores the losses of a peer.
    pub(super) fn told_until(&self, peer: &PeerId) -> u64 {
        self.losses.get(peer).map_or(0, |loss| loss.told_until)
    }

    pub(super) fn has_untold_loss(&self, peer: &PeerId) -> bool {
        self.losses.get(peer).is_some_and(|loss| !loss.is_told())
    }

    pub(super) fn has_loss_after(&self, peer: &PeerId, serial: u64) -> bool {
        self.losses.get(peer).is_some_and(|loss| loss.serial > serial)
    }

    /// Returns the losses of a peer if there was one after `serial`.
    pub(super) fn tell_loss(&mut self, peer: &PeerId, serial: u64) -> Option<Undelivered> {
        let loss = self.losses.get_mut(peer).filter(|loss| loss.serial > serial)?;
        loss.told_until = loss.serial;
        mem::take(&mut loss.report.unreturned).return_all();
        Some(Undelivered { is_in_doubt: loss.last_in_doubt > serial, ..loss.report.clone() })
    }

    /// Forgets all losses, and returns those that no flush has returned.
    pub(super) fn take_untold(&mut self) -> Vec<Undelivered> {
        let untold = self.losses.values().filter(|loss| !loss.is_told()).map(|loss| loss.report.clone()).collect();
        self.losses = OrdMap::new();
        self.loss_order = OrdMap::new();
        untold
    }

    pub(super) fn cursor(&self) -> LossCursor {
        LossCursor { since: self.last_serial, told: OrdMap::new() }
    }

    /// Moves a cursor past the losses of a peer.
    pub(super) fn advance(&self, cursor: &mut LossCursor, peer: PeerId) {
        let Some(loss) = self.losses.get(&peer) else { return };
        cursor.told.insert(peer, loss.serial);
        if cursor.told.len() > MAX_LOSSES {
            cursor.told.retain(|peer, _| self.losses.contains_key(peer));
        }
    }

    pub(super) fn hand_back(&mut self, peer: PeerId, in_doubt: Vec<Bytes>, unsent: Vec<Bytes>) {
        let count = in_doubt.len().saturating_add(unsent.len());
        let unreturned = self.unreturned(&peer);
        for (bodies, is_in_doubt) in [(in_doubt, true), (unsent, false)] {
            for body in bodies {
                // A slice would keep a whole block in memory.
                let message = Returned { peer, body: Bytes::copy_from_slice(&body), is_in_doubt };
                self.returned_bytes = self.returned_bytes.saturating_add(cost(&message));
                self.returned.push_back((message, unreturned.clone()));
            }
        }
        while self.returned_bytes > self.max_returned_bytes.unwrap_or(MAX_RETURNED_BYTES) && self.returned.len() > count
        {
            self.pop_returned();
        }
    }

    pub(super) fn has_returned(&self) -> bool {
        !self.returned.is_empty()
    }

    pub(super) fn take_returned(&mut self) -> Option<Returned> {
        let (message, unreturned) = self.pop_returned()?;
        unreturned.return_one();
        Some(message)
    }

    fn pop_returned(&mut self) -> Option<(Returned, Unreturned)> {
        let (message, unreturned) = self.returned.pop_front()?;
        self.returned_bytes = self.returned_bytes.saturating_sub(cost(&message));
        if self.returned.is_empty() {
            self.returned = VecDeque::new();
        }
        Some((message, unreturned))
    }

    pub(super) fn returned_bytes(&self) -> usize {
        self.returned_bytes
    }
}

fn cost(message: &Returned) -> usize {
    message.body.len().saturating_add(size_of::<(Returned, Unreturned)>())
}
