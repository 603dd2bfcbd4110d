//! Merges the records that peers send.

use core::time::Duration;

use septa_core::{
    Instant, PeerId,
    machine::{Peer, Violation, Wish},
};

use super::{
    MemberEvent, Members,
    links::Phase,
    message::{Message, Record},
};
use crate::problem::Problem;

impl Members {
    /// Handles the bytes of a message that follow its part.
    pub(crate) fn handle_message(&mut self, now: Instant, peer: Peer, body: &[u8]) -> Result<(), Violation> {
        let link = self.links.get(&peer).filter(|link| link.phase != Phase::Closing && !self.is_out());
        let (Some((sender, scope)), Some(message)) = (link.map(|link| (link.id, link.scope)), Message::read(body)?)
        else {
            return Ok(());
        };

        match message {
            Message::Hello(record) if record.member.peer != sender || sender == self.local.member.peer => {
                return Err(Violation);
            }
            Message::Hello(record) => self.handle_hello(now, peer, &record),
            Message::Update { record, .. } if record.member.peer == self.local.member.peer => {
                self.handle_own_identity(now, &record);
            }
            Message::Update { record, silence, addrs } => {
                self.merge(now, &record, silence, sender);
                let peer = record.member.peer;
                let source = Some(sender);
                if let Some(entry) = self.roster.get_mut(&peer).filter(|entry| entry.record.run == record.run) {
                    entry.set_addrs(&addrs, scope);
                }

                if !self.roster.is_sparse
                    && self.roster.get(&peer).is_some_and(|entry| entry.is_member && entry.link.is_none())
                {
                    self.commands.extend(addrs.into_iter().map(|addr| Wish::Learn { peer, addr, source }));
                    self.dial(now);
                }
            }
            Message::Heartbeat(heard_list) => self.handle_heartbeat(now, peer, heard_list),
            Message::Pulse(pulse) => self.handle_pulse(now, peer, pulse),
            Message::DialBack => self.handle_dial_back(peer),
            Message::DialedBack { is_reached } => self.handle_dialed_back(sender, is_reached),
        }
        Ok(())
    }

    fn handle_hello(&mut self, now: Instant, peer: Peer, record: &Record) {
        self.unlink(now, peer);
        self.merge(now, record, Duration::ZERO, record.member.peer);
        match self.roster.get(&record.member.peer) {
            Some(entry) if !entry.record.is_same_incarnation(record) => self.tell_outdated(peer),
            Some(entry) if entry.is_member => self.link(now, peer),
            Some(entry) if !entry.record.has_left => self.tell_full(peer),
            _ => {}
        }
    }

    /// Sends one heartbeat to a peer for which there is no room. It shows a full view without that peer.
    fn tell_full(&mut self, peer: Peer) {
        if let Some(link) = self.links.get_mut(&peer) {
            link.is_heartbeat_due = true;
            self.writable.insert(peer);
        }
    }

    /// Sends a peer the higher incarnation that is known of its identity.
    fn tell_outdated(&mut self, peer: Peer) {
        if let Some(link) = self.links.get_mut(&peer) {
            link.unsent.insert(link.id);
            self.writable.insert(peer);
        }
    }

    /// Merges the record of another member, which was heard `silence` ago.
    fn merge(&mut self, now: Instant, record: &Record, silence: Duration, sender: PeerId) {
        let id = record.member.peer;
        let is_full = !self.has_room_for(record);
        let is_sparse = self.roster.is_sparse;
        let is_unknown = self.roster.get(&id).is_none();
        let Some(entry) = self.roster.entry(now, record, self.local.max_members()) else { return };
        let is_newer = record.is_newer(&entry.record);
        let is_same = record.is_same_incarnation(&entry.record);
        if !is_newer && !is_same {
            return;
        }

        let is_twin = entry.previous_run == Some(record.run);
        let is_sign_of_life =
            !is_sparse || sender == id || is_unknown || is_newer || record.pulses > entry.record.pulses;
        let Record { run, sizing, pulses, .. } = entry.record;
        if is_newer {
            entry.record = record.clone();
        }

        if record.run == run {
            entry.record.pulses = pulses.max(record.pulses);
        } else {
            entry.previous_run = Some(run);
        }

        if is_sign_of_life {
            entry.keep(now, self.config.loss_timeout.saturating_sub(silence));
        }

        let is_resized = entry.record.sizing != sizing;
        let recently = if is_sparse { self.config.hearsay_timeout() } else { self.config.suspect_timeout() };
        let member = entry.record.member.clone();
        let has_left = entry.record.has_left;
        let is_arriving = !entry.is_member && !has_left && is_sign_of_life && silence < recently;
        let event = if is_arriving && !is_full {
            entry.is_member = true;
            entry.joined = now;
            entry.await_link(now, &self.local, &self.config);
            Some(MemberEvent::Joined(member))
        } else if entry.is_member && has_left {
            entry.is_member = false;
            Some(MemberEvent::Left(member))
        } else {
            (entry.is_member && is_newer).then_some(MemberEvent::Updated(member))
        };

        if let Some(peer) = entry.link.filter(|_| has_left || !is_same) {
            self.unlink(now, peer);
            if !is_same {
                self.tell_outdated(peer);
            }
        }

        if event.is_some() || is_resized {
            self.publish_soon(now, event);
            if self.forwards() {
                self.spread(id, sender);
            }
        }

        if is_twin {
            self.note(now, Problem::DuplicateIdentity { peer: id });
        }

        if is_arriving && is_full {
            septa_core::log!(
                INFO,
                "no room for an instance",
                peer = id,
                members = self.census.members,
                limit_of_members = self.census.capacity,
                limit_of_instance = record.max_members()
            );
            self.note(now, Problem::Full);
        }
    }

    /// Handles a record with this instance's identity: of an earlier run whose clock was ahead, or of a twin.
    ///
    /// The two look alike, so this instance outbids the record and names its run. A dead run cannot react. A running
    /// one finds itself named and withdraws. If the clocks are right, that is the one which started later.
    fn handle_own_identity(&mut self, now: Instant, record: &Record) {
        if record.run == self.local.run || self.local.is_newer(record) {
            return;
        }
        if record.supersedes == self.local.run && !record.has_left {
            return self.withdraw(now);
        }
        if self.was_admitted {
            self.note(now, Problem::DuplicateIdentity { peer: record.member.peer });
        }
        self.local.supersedes = record.run;
        self.rejoin(now, record.member.incarnation);
    }
}
