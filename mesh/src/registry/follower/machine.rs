//! The follower's side of the contract for protocols.

use alloc::vec::Vec;
use core::mem;

use bytes::Bytes;
use septa_core::{
    Instant, ProtocolId,
    connection::Tracking,
    machine::{Arrival, Limits, Machine, Out, Peer, Protocol, Violation, Wish},
    metrics::Metrics,
};

use super::{Event, Follower, MIN_INTERVAL, neighbour::Neighbour};
use crate::{
    registry::wire::{MAX_MESSAGE_LEN, Message},
    sample::shuffled,
};

impl Follower {
    /// Asks a neighbour for all heads that differ, including those whose indexes it has failed to send.
    fn compare(&mut self, now: Instant, peer: Peer) {
        self.forget_offers(now, peer);
        self.neighbours.entry(peer).and_modify(|neighbour| neighbour.compare(now, &self.config));
        self.ready.insert(peer);
    }

    fn next_search(&self) -> Option<Instant> {
        (self.neighbours.len() < self.config.min_followers).then_some(self.search.next)
    }
}

impl Machine for Follower {
    fn handle_peer(&mut self, now: Instant, peer: Peer, _: &ProtocolId, connection_info: &Arrival) {
        self.neighbours.insert(peer, Neighbour::new(connection_info.id, now));
        self.next_comparison.get_or_insert(now.saturating_add(self.config.compare_interval));
        self.compare(now, peer);
    }

    fn handle_reopened(&mut self, now: Instant, peer: Peer) {
        self.neighbours.entry(peer).and_modify(|neighbour| {
            neighbour.transfers.abandon();
            // Any of them may have been lost.
            neighbour.unsent.extend(self.ledger.marks().map(|(key, _)| key));
        });
        self.compare(now, peer);
    }

    fn handle_gone(&mut self, now: Instant, peer: Peer) {
        self.neighbours.remove(&peer);
        self.ready.remove(&peer);
        self.forget_offers(now, peer);
        if self.neighbours.is_empty() {
            self.search.interval = MIN_INTERVAL;
            self.search.next = self.search.next.min(now.saturating_add(MIN_INTERVAL));
        }
    }

    fn handle_message(&mut self, now: Instant, peer: Peer, message: Bytes) -> Result<(), Violation> {
        let Some(neighbour) = self.neighbours.get_mut(&peer) else { return Ok(()) };
        self.ready.insert(peer);
        match Message::decode(&message)? {
            Message::Compare { round, marks } => {
                neighbour.handle_compare(round, marks);
                neighbour.answer(now, &self.config, &self.ledger);
            }
            Message::Compared { round } => neighbour.handle_compared(round),
            Message::Head(head) => {
                neighbour.knows_more_keys |= !self.ledger.catalogue.follows(&head.key);
                if head.key == self.ledger.own_key() {
                    neighbour.own_mark = Some(head.mark());
                }
                self.handle_head(now, peer, head)?;
            }
            Message::Watch(key) => neighbour.handle_watch(key, &self.ledger),
            Message::Want(want) => neighbour.handle_want(want),
            Message::Part { request, bytes } => self.handle_part(now, peer, request, bytes)?,
        }
        Ok(())
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.ready.pop_first()
    }

    fn poll_message(&mut self, _: Instant, peer: Peer, out: &mut Out) {
        if let Some(message) = self.neighbours.get_mut(&peer).and_then(|to| to.poll_message(&self.ledger)) {
            out.share(message.into());
        }
    }
}

impl Protocol for Follower {
    type Event = Event;

    fn protocols(&self) -> &[ProtocolId] {
        &self.protocol
    }

    fn is_best_effort(&self) -> bool {
        true
    }

    fn tracking(&self) -> Tracking {
        Tracking::Untracked
    }

    fn limits(&self) -> Limits {
        Limits { max_message_len: MAX_MESSAGE_LEN, ..Limits::default() }
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        self.search.found.pop().map(Wish::Connect)
    }

    fn collect_metrics(&self, _: Instant, metrics: &mut Metrics) {
        self.add_metrics(metrics);
    }

    fn poll_event(&mut self) -> Option<Event> {
        if let Some(head) = self.poll_publication() {
            return Some(Event::Gossip(head));
        }

        let ledger = &self.ledger;
        let reported = &mut self.reported;
        (mem::take(&mut self.search.is_unreported).then_some(Event::FindFollowers))
            .or_else(|| next(ledger.catalogue.conflicts(), &mut reported.conflicts).map(Event::Conflict))
            .or_else(|| next(&ledger.exhausted, &mut reported.exhausted).map(Event::Exhausted))
            .or_else(|| next(ledger.catalogue.log(), &mut reported.releases).map(Event::Released))
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let neighbours = self.neighbours.values().map(|neighbour| neighbour.timeout(&self.config));
        neighbours
            .chain([self.offers.timeout(), self.announcements.timeout(), self.next_comparison, self.next_search()])
            .chain([self.next_confirmation])
            .flatten()
            .min()
    }

    fn handle_timeout(&mut self, now: Instant) {
        let is_due = |at: Option<Instant>| at.is_some_and(|at| at <= now);
        let mut silent = Vec::new();
        for (peer, neighbour) in self.neighbours.iter_mut().filter(|(_, one)| is_due(one.timeout(&self.config))) {
            neighbour.asked.awaited_until.take_if(|until| *until <= now);
            neighbour.answer(now, &self.config, &self.ledger);
            if is_due(neighbour.transfers.deadline()) {
                neighbour.transfers.abandon();
                silent.push(*peer);
            }
            self.ready.insert(*peer);
        }

        for peer in silent {
            self.compare(now, peer);
        }

        if is_due(self.next_comparison) {
            let peer = shuffled(self.neighbours.keys().copied().collect(), &mut self.rng).next();
            self.next_comparison = peer.map(|_| now.saturating_add(self.config.compare_interval));
            if let Some(peer) = peer {
                self.compare(now, peer);
            }
        }

        if is_due(self.next_search()) {
            self.search.is_unreported = true;
            self.search.next = now.saturating_add(self.search.interval);
            self.search.interval = self.search.interval.saturating_mul(2).min(self.config.compare_interval);
        }
        if is_due(self.next_confirmation) {
            self.next_confirmation = None;
        }
        self.check_announcements(now);
        self.fetch_due(now);
    }
}

fn next<T: Clone>(list: &[T], taken: &mut usize) -> Option<T> {
    let item = list.get(*taken)?.clone();
    *taken = taken.saturating_add(1);
    Some(item)
}
