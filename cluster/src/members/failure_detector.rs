//! The failure detector: sends heartbeats, and decides that a member is lost.
//!
//! A heartbeat says how long ago its sender heard each member. So a member stays as long as any other hears it.

use alloc::vec::Vec;

use septa_core::{
    Instant, PeerId,
    machine::{Peer, Wish},
};

use super::{
    MemberEvent, Members,
    links::Phase,
    message::{LastHeard, Need},
    roster::Entry,
};
use crate::problem::Problem;

/// A peer that does not hear a member gets its addresses again once in this many heartbeats. They may have changed.
const ADDRS_HEARTBEATS: u64 = 8;

impl Members {
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        (self.next_heartbeat != Instant::NEVER)
            .then_some(self.next_heartbeat.min(self.next_view.unwrap_or(Instant::NEVER)))
    }

    /// Notices that this process has not run for a while. Must come before any other input at `now`.
    #[inline]
    pub(crate) fn wake(&mut self, now: Instant) {
        if now > self.next_heartbeat {
            self.handle_delay(now);
        }
    }

    fn handle_delay(&mut self, now: Instant) {
        let silence = now.saturating_duration_since(self.next_heartbeat).saturating_add(self.config.beat_interval);
        if silence < self.config.suspect_timeout() || self.is_out() {
            return;
        }
        // The others seem silent only because this instance was not listening.
        self.next_heartbeat = now;
        self.detector_paused_until =
            self.detector_paused_until.max(now.saturating_add(silence.min(self.config.loss_timeout)));
        if silence >= self.config.loss_timeout && !self.is_alone() {
            self.rejoin(now, self.local.member.incarnation);
        }
    }

    /// Returns whether a heartbeat was due.
    pub(crate) fn handle_timeout(&mut self, now: Instant) -> bool {
        if self.next_view.is_some_and(|due| due <= now) {
            self.rebuild_view();
        }
        if now < self.next_heartbeat {
            return false;
        }
        if self.is_out() {
            self.next_heartbeat = Instant::NEVER;
            self.incidents.clear();
            return true;
        }

        self.next_heartbeat = now.saturating_add(self.config.beat_interval);
        self.incidents.retain(|(_, until)| *until > now);
        self.review_size(now);
        self.local.pulses = self.local.pulses.saturating_add(self.roster.is_sparse.into());
        self.is_search_due = true;
        if self.next_revision.take_if(|due| *due <= now).is_some() {
            self.announce();
            self.publish(now, None);
        }

        for peer in self.peers() {
            self.check_link(now, peer);
        }
        if now >= self.detector_paused_until {
            self.remove_lost(now);
        }
        self.dial(now);
        self.ask_seeds(now);
        self.request_dial_back(now);
        true
    }

    fn check_link(&mut self, now: Instant, peer: Peer) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let silence = now.saturating_duration_since(link.heard);
        match self.roster.get_mut(&link.id) {
            // Other protocols may still use the connection.
            Some(entry) if entry.record.has_left => return,
            Some(entry) if link.phase == Phase::Linked => {
                entry.hear(link.heard, self.config.loss_timeout);
                link.is_heartbeat_due = true;
                self.writable.insert(peer);
                if silence > self.config.beat_interval {
                    // A long message on a slow line can hold up the heartbeats.
                    self.commands.push_back(Wish::LastHeard(link.id));
                }
            }
            _ => {}
        }
        if now < self.detector_paused_until {
            return;
        }
        if silence >= self.config.loss_timeout {
            // TCP can take minutes to notice that the other end is gone, or that the network is back.
            self.close(now, peer, Wish::Reconnect);
        } else if silence >= self.config.suspect_timeout() {
            link.is_suspect = true;
        }
    }

    fn remove_lost(&mut self, now: Instant) {
        // After a pause too short to notice, a heartbeat that vouches for the member can be waiting unread. So the
        // decision is left to an early extra round.
        self.is_loss_pending = !self.is_loss_pending && self.roster.members().any(|entry| entry.expires <= now);
        if self.is_loss_pending {
            self.next_heartbeat = now.saturating_add(self.config.beat_interval.checked_div(20).unwrap_or_default());
            return;
        }
        if let Some(expired) = self.roster.members().map(|entry| entry.expires).filter(|at| *at <= now).max() {
            // A member that has joined since the lost ones were last heard replaces one of them.
            let loss_timeout = self.config.loss_timeout;
            let was_there =
                |entry: &&Entry| entry.expires <= now || entry.joined.saturating_add(loss_timeout) <= expired;
            self.split.expect(self.roster.members().filter(was_there).count().saturating_add(1));
        }
        let mut lost = Vec::new();
        for entry in self.roster.iter_mut().filter(|entry| entry.is_member && entry.expires <= now) {
            entry.is_member = false;
            lost.push(MemberEvent::Lost(entry.record.member.clone()));
        }
        if !lost.is_empty() {
            self.publish(now, lost);
        }
    }

    pub(crate) fn handle_last_heard(&mut self, id: &PeerId, at: Instant) {
        if let Some(peer) = self.roster.get(id).and_then(|entry| entry.link) {
            self.hear(at, peer);
        }
    }

    /// Keeps the members alive that the peer has heard lately, and finds the records that it lacks.
    pub(super) fn handle_heartbeat(&mut self, now: Instant, peer: Peer, mut heard_list: Vec<LastHeard>) {
        // The sender can be full at any size, because of a member that this instance has not met.
        let sender = self.links.get(&peer).and_then(|link| self.roster.get_mut(&link.id));
        if let Some(sender) = sender.filter(|_| heard_list.iter().all(|seen| seen.run != self.local.run)) {
            // It stays silent until the next attempt, which is no sign of a split.
            sender.keep(now, self.config.loss_timeout.saturating_mul(2));
            return self.note(now, Problem::Full);
        }

        let Some(link) = self.links.get_mut(&peer).filter(|link| link.phase == Phase::Linked) else { return };
        let loss_timeout = self.config.loss_timeout;
        let recently = self.config.suspect_timeout();

        self.was_admitted = true;
        link.heartbeats = link.heartbeats.saturating_add(1);
        link.unsent.clear();
        // Both lists are in the order of peer ids, so the search usually ends at the first step.
        heard_list.reverse();
        let mut take = |run| {
            let index = heard_list.iter().rposition(|seen| seen.run == run)?;
            Some(heard_list.remove(index))
        };
        let hears_us = take(self.local.run).is_some_and(|seen| seen.silence < recently);
        for entry in self.roster.iter_mut() {
            if entry.link == Some(peer) {
                entry.hear(now, loss_timeout);
                continue;
            }

            // Only a member that is being heard is introduced, so that a dead one cannot return.
            let is_heard = entry.link.is_some() && entry.silence(now) < recently;
            let is_needed = match (entry.is_member || entry.record.has_left).then(|| take(entry.record.run)).flatten() {
                None => is_heard,
                Some(seen) => {
                    if seen.silence < loss_timeout {
                        entry.keep(now, loss_timeout.saturating_sub(seen.silence));
                    }
                    let needs_addrs =
                        is_heard && seen.silence >= recently && link.heartbeats.is_multiple_of(ADDRS_HEARTBEATS);
                    seen.revision < entry.record.revision || needs_addrs
                }
            };
            if is_needed {
                link.unsent.insert(entry.id());
                self.writable.insert(peer);
            }
        }

        link.missing = heard_list.iter().filter(|seen| seen.silence < recently).map(|seen| seen.run).collect();
        // A member that does not hear this instance would never confirm a join or a leave.
        link.is_suspect = !hears_us;
        link.need = Need::Neighbour;
        self.review_neighbour(peer);
    }
}
