//! What becomes of a message whose signature holds: validation, delivery and forwarding.

use alloc::vec::Vec;
use core::mem;

use septa_core::{Instant, PeerId};

use super::{Gossip, count};
use crate::gossip::{
    Event, Loss, Message, Ticket, Verdict,
    state::{
        keys::IdKey,
        peer_set::Slot,
        penalty,
        pending::Verified,
        queue::{Purpose, Queued},
        seen::{FirstCopy, Outcome},
    },
};

impl Gossip {
    /// Gives the verdict that [`Event::Validate`] asked for. Returns false if the ticket is used or has expired.
    ///
    /// If the topic has been left meanwhile, the message is dropped.
    #[doc(alias = "report_message_validation_result")]
    pub fn judge(&mut self, now: Instant, ticket: Ticket, verdict: Verdict) -> bool {
        self.advance(now);
        self.expire_tickets();
        let Some(verified) = self.end_ticket(ticket) else { return false };
        let key = verified.envelope.key;
        let fingerprint = verified.fingerprint;
        // Another copy with the same id can have had its verdict first.
        let is_delivered = matches!(self.seen.get(key), Some(FirstCopy { outcome: Outcome::Accepted(_), .. }));
        if verdict != Verdict::Accept {
            self.refuse(&verified, Loss::Refused);
        }

        if verdict == Verdict::Reject {
            let via = verified.message.via;
            if !verified.senders.iter().any(|slot| self.peers.get(slot).is_some_and(|peer| peer.id == via)) {
                self.penalise_by_id(verified.envelope.topic, via, penalty::REJECTED);
            }
            for slot in verified.senders.iter() {
                self.penalise_message(verified.envelope.topic, slot, penalty::REJECTED);
            }
        }

        let outcome = match verdict {
            Verdict::Accept if !is_delivered => self.accept(verified),
            Verdict::Reject if !is_delivered => Outcome::Rejected,
            _ => return true,
        };
        self.revise(key, FirstCopy { fingerprint, outcome });
        true
    }

    /// Drops a message that has waited too long for the validator, which has never seen it.
    pub(crate) fn shed(&mut self, now: Instant, ticket: Ticket) {
        self.advance(now);
        self.expire_tickets();
        if let Some(verified) = self.end_ticket(ticket) {
            self.refuse(&verified, Loss::SlowValidator);
        }
    }

    /// Drops a message that waits for a verdict. Neither a penalty nor a report of the loss follows.
    pub(crate) fn discard(&mut self, ticket: Ticket) {
        if self.end_ticket(ticket).is_some() {
            count(&mut self.stats.refused, 1);
        }
    }

    /// [Discards](Self::discard) the messages that `is_chosen` selects.
    pub(crate) fn discard_if(&mut self, is_chosen: impl Fn(&Message) -> bool) {
        let chosen = self.pending.messages().filter(|(_, message)| is_chosen(message));
        for ticket in Vec::from_iter(chosen.map(|(ticket, _)| ticket)) {
            self.discard(ticket);
        }
    }

    /// From now on, keeps the senders of messages that get no verdict in time.
    pub(crate) fn keep_unjudged_senders(&mut self, now: Instant) {
        self.advance(now);
        self.expire_tickets();
        self.unjudged_senders.get_or_insert_default();
        self.begin_ending();
    }

    /// Drops all messages that wait for a verdict, and keeps their senders.
    pub(crate) fn drop_unjudged(&mut self, now: Instant) {
        self.keep_unjudged_senders(now);
        while let Some((ticket, _)) = self.pending.first()
            && let Some(verified) = self.end_ticket(ticket)
        {
            count(&mut self.stats.refused, 1);
            self.unjudged_senders.get_or_insert_default().insert(verified.message.via);
        }
    }

    pub(crate) fn next_unjudged_sender(&mut self) -> Option<PeerId> {
        self.unjudged_senders.as_mut()?.pop_first()
    }

    pub(super) fn revise(&mut self, key: IdKey, copy: FirstCopy) {
        if let Some(known) = self.seen.get_mut(key) {
            *known = copy;
        }
    }

    pub(super) fn request_verdict(&mut self, slot: Slot, verified: Verified) -> Outcome {
        let message = verified.message.clone();
        let ticket = self.pending.insert(self.after(self.config.validation_timeout), verified);
        self.events.push_back(Event::Validate { ticket, message });
        if self.pending.is_crowded(&self.config) {
            self.paused.insert(slot);
        }
        Outcome::Unaccepted(ticket)
    }

    pub(super) fn expire_tickets(&mut self) {
        while let Some((ticket, _)) = self.pending.first().filter(|(_, deadline)| *deadline <= self.now)
            && let Some(verified) = self.end_ticket(ticket)
        {
            self.events.push_back(Event::Expired { ticket, topic: verified.message.topic.clone() });
            self.refuse(&verified, Loss::SlowValidator);
        }
    }

    fn end_ticket(&mut self, ticket: Ticket) -> Option<Verified> {
        let verified = self.pending.take(ticket)?;
        if !self.pending.is_crowded(&self.config) {
            for slot in mem::take(&mut self.paused).iter() {
                self.peers.wake(slot);
            }
        }
        Some(verified)
    }

    fn refuse(&mut self, verified: &Verified, cause: Loss) {
        count(&mut self.stats.refused, 1);
        self.report_loss(verified.envelope.topic, verified.message.via, cause);
    }

    /// Delivers a message and forwards it to the mesh, to fed and explicit peers, and by floodsub.
    pub(super) fn accept(&mut self, verified: Verified) -> Outcome {
        let Verified { envelope, message, senders, .. } = verified;
        let is_duplicate = self.has_delivered_other_form(&envelope, &message);
        let Some(topic) = self.topics.get_mut(&envelope.topic) else { return Outcome::Accepted(None) };
        let via = message.via;

        if is_duplicate {
            count(&mut self.stats.duplicates, 1);
        } else {
            count(&mut self.stats.delivered, 1);
            count(&mut topic.delivered, 1);
            self.events.push_back(Event::Message(message));
        }

        topic.credit_first(&senders, envelope.is_by(&via));
        self.credit_senders(envelope.topic, &senders, &via);
        if envelope.frame.len() > self.config.max_forwarded_len() {
            self.report_loss(envelope.topic, via, Loss::TooLongToForward);
            return Outcome::Accepted(None);
        }

        let serial = self.cache.insert(self.now, &self.config, envelope.clone(), senders.clone());
        if let Some(cached) = self.cache.get(serial) {
            cached.is_own = false;
        }

        let recipients = self.forwarded_to(envelope.topic);
        let queued = Queued { envelope, serial, purpose: Purpose::Forward, since: self.now };
        let mut is_congested = false;
        for slot in recipients.iter().filter(|slot| !senders.contains(*slot)) {
            if !self.enqueue(slot, &queued)
                && let Some(peer) = self.peers.get(slot).filter(|peer| !queued.envelope.is_by(&peer.id))
                && let Some(cause) = peer.obstacle(&self.config, &queued.envelope)
            {
                self.report_loss(queued.envelope.topic, via, cause);
            }
            let traffic = self.peers.get(slot).and_then(|peer| peer.traffic.as_ref());
            is_congested |= traffic.is_some_and(|traffic| traffic.queue.is_half_full(&self.config));
        }

        self.hold_up_senders(queued.envelope.topic, &senders, &recipients);
        // Reading pauses for one turn only. That lets a burst pass, and a slow peer cannot hold up the others.
        if is_congested {
            for slot in senders.iter() {
                self.yielding.insert(slot);
                self.peers.wake(slot);
            }
        }
        Outcome::Accepted(serial)
    }
}
