//! Copies that follow changes of members and connections.

use alloc::vec::Vec;

use septa_core::{
    Instant, PeerId,
    machine::{Out, Peer},
};

use super::{
    message::{Entry, Message},
    part::Cache,
    request::Stage,
};
use crate::{
    clock::{Clock, Stamp},
    placement::{MemberSet, Segment},
    store::Record,
    view::{Member, Status, View},
    wire::Writer,
};

/// A message takes no more copies or requests once it has this length. The largest entry still fits after that.
pub(super) const BATCH_LEN: usize = 32 * 1024;
/// Maximum number of unconfirmed messages with copies on a link. Requests wait behind no more than these.
pub(super) const MAX_UNCONFIRMED: usize = 4;

impl Cache {
    pub(crate) fn handle_view(&mut self, now: Instant, clock: &mut Clock, view: &View) {
        if view.digest() == self.view.digest() {
            return;
        }
        self.was_filled = self.is_sparse() && self.keeps_share(view) && self.is_filled();
        let moved: Vec<_> = self.view.members().iter().map(|member| view.index_of(&member.peer)).collect();
        for (member, _) in moved.iter().enumerate().filter(|(_, position)| position.is_none()) {
            self.close(member);
        }

        // A lost holder may have owed copies to the others, so then none of them counts as supplied.
        let supplied = |segment| {
            let mut holders = (self.holders(segment) & !self.leaving).iter();
            holders
                .try_fold(MemberSet::NONE, |set, old| Some(set | MemberSet::of([(*moved.get(old)?)?])))
                .unwrap_or_default()
        };
        let supplied: Vec<_> = self.replica.segments().map(|segment| (segment, supplied(segment))).collect();

        // A newcomer's reads may wait for a cluster that it never finds, so they must not delay its leave.
        if self.was_active && !self.leaving.contains(self.this) {
            self.last_before_leaving = self.last_id;
        }

        let with = |status| {
            MemberSet::of(view.members().iter().enumerate().filter(|(_, it)| it.status == status).map(|it| it.0))
        };
        self.joining = with(Status::Joining);
        self.leaving = with(Status::Leaving);
        self.was_active |= view.get(&self.local).is_some_and(|it| it.status == Status::Active);
        self.this = view.index_of(&self.local).unwrap_or(usize::MAX);
        self.view = view.clone();
        self.placement.set_view(view);
        self.links.set_view(view);
        self.has_strays = true;

        // Positions have moved, so any partner can be new.
        self.partners = MemberSet::NONE;
        self.find_partners();

        for (segment, supplied) in supplied {
            self.pass_on(segment, Stamp::ZERO, !supplied);
        }
        self.drop_strays();
        self.restart_all(now, clock);
    }

    /// Whether this instance is still joining in `view`, where only joiners have changed. That adds nothing to its share.
    fn keeps_share(&self, view: &View) -> bool {
        let status_in = |view: &View, member: &Member| {
            view.get(&member.peer).filter(|it| it.incarnation == member.incarnation).map(|it| it.status)
        };
        let stays = |old: &Member| {
            (old.status == Status::Joining && old.peer != self.local) || status_in(view, old) == Some(old.status)
        };
        self.joining.contains(self.this)
            && view.owners() == self.view.owners()
            && self.view.members().iter().all(stays)
            && view.members().iter().all(|new| new.status == Status::Joining || status_in(&self.view, new).is_some())
    }

    /// Joiners and the holders of stray segments are added when entries are [passed on](Self::pass_on).
    fn find_partners(&mut self) {
        if !self.is_sparse() {
            return self.set_partners(self.members());
        }
        if self.was_filled {
            return;
        }
        let held = Segment::all().filter(|segment| self.placement.is_holder(*segment, self.this));
        // When many start at once, each joiner holds most segments, so that links to them would be a full mesh.
        let needs_leavers = !self.leaving.is_empty() && !self.leaving.contains(self.this);
        let sources = |it| if needs_leavers { self.holders(it) & !self.joining } else { self.placement.owners(it) };
        self.set_partners(held.fold(MemberSet::NONE, |partners, segment| partners | sources(segment)));
    }

    pub(super) fn set_partners(&mut self, members: MemberSet) {
        let mut partners = members & self.others();
        // Leavers send each other no copies. When most leave at once, each holds every segment, so that links between
        // them would be a full mesh.
        if self.is_sparse() && self.leaving.contains(self.this) {
            partners = partners & !self.leaving;
        }
        self.has_new_partners |= partners != self.partners;
        self.partners = partners;
    }

    pub(crate) fn handle_link(&mut self, now: Instant, clock: &mut Clock, peer: Peer, id: PeerId) {
        let Some(member) = self.view.index_of(&id) else { return };
        self.close(member);
        self.links.open(member, peer);
        // An earlier instance on this node can have used the connection, and responses to it may still arrive.
        self.serial = self.serial.max(now.as_nanos());
        if (self.partners | self.joining).contains(member) {
            for segment in self.replica.segments().collect::<Vec<_>>() {
                self.pass_on(segment, Stamp::ZERO, MemberSet::of([member]));
            }
        }
        self.restart_with(now, clock, member);
    }

    pub(crate) fn handle_unlink(&mut self, now: Instant, clock: &mut Clock, peer: Peer) {
        if let Some(member) = self.links.position(peer) {
            self.close(member);
            self.restart_with(now, clock, member);
        }
    }

    /// Ends a link, and completes the writes and copies with which the member may have reached only this holder.
    fn close(&mut self, member: usize) {
        let Some(link) = self.links.close(member) else { return };
        for segment in link.copied {
            self.pass_on(segment, Stamp::ZERO, MemberSet::ALL);
        }
        let last = link.writes.values().map(|(_, at)| *at).max();
        for (segment, (since, at)) in link.writes {
            if Some(at.saturating_add(self.config.request_timeout)) >= last {
                self.pass_on(segment, since, MemberSet::ALL);
            }
        }
    }

    /// Writes the next message with copies, or the lease that has waited for them. False if there is neither.
    pub(crate) fn poll_copies(&mut self, now: Instant, peer: Peer, out: &mut Out) -> bool {
        let Some(member) = self.links.position(peer) else { return false };
        let Some(link) = self.links.get_mut(member) else { return false };
        if link.unconfirmed.len() >= MAX_UNCONFIRMED || link.walk.is_none() && link.owed.is_empty() {
            return false;
        }

        let store = &self.replica.store;
        let mut batch = Writer::default();
        while batch.as_bytes().len() < BATCH_LEN {
            let Some((walk, since)) = &mut link.walk else {
                let Some((segment, since)) = link.owed.pop_first() else { break };
                link.walk = self.placement.holders(segment).contains(member).then(|| (store.walk(segment), since));
                continue;
            };

            match store.next(now, walk) {
                Some(Record { key, value, version, expires }) if version >= *since => {
                    Entry { key, value, version, expires_in: expires.saturating_duration_since(now) }
                        .encode(&mut batch);
                }
                Some(_) => {}
                None => link.walk = None,
            }
        }

        if batch.as_bytes().is_empty() {
            return self.poll_message(now, peer, out);
        }

        self.serial = self.serial.wrapping_add(1);
        link.unconfirmed.push_back(self.serial);
        out.write(Message::Copies(batch.as_bytes()).encode(self.serial, &mut self.writer));
        true
    }

    /// Drops the segments of which this instance is no holder, once their holders have them.
    pub(super) fn drop_strays(&mut self) {
        if self.has_strays && self.is_confirmed() {
            self.has_strays = false;
            let strays: Vec<_> =
                self.replica.segments().filter(|it| !self.placement.is_holder(*it, self.this)).collect();
            for segment in &strays {
                self.replica.store.drop_segment(*segment);
            }
            if !strays.is_empty() {
                self.find_partners();
            }
            septa_core::log!(DEBUG, "cache hand-off ended", dropped_segments = strays.len());
        }
    }

    /// Whether every partner that stays has this instance's view and has confirmed its copies.
    fn is_confirmed(&self) -> bool {
        (self.partners & !self.leaving).iter().all(|member| {
            self.links.get(member).is_some_and(|it| it.is_supplied(self.view.digest()) && it.unconfirmed.is_empty())
        })
    }

    /// Whether this instance has received its share under the current view. Other joiners cannot delay that.
    pub(crate) fn is_filled(&self) -> bool {
        self.was_filled
            || (self.partners & !self.joining)
                .iter()
                .all(|member| self.links.get(member).is_some_and(|link| link.leased_at.is_some()))
    }

    /// Whether the cluster loses no entry, and no running write, if this instance stops now.
    ///
    /// Reads from before the leave also end first. Later ones do not count, or steady callers could prevent it.
    pub(crate) fn is_handed_off(&self) -> bool {
        self.is_confirmed()
            && self.requests.iter().all(|(id, request)| match request.stage {
                Stage::Reading(_) => *id > self.last_before_leaving,
                Stage::Writing(_) => false,
                Stage::Waiting(_) | Stage::Loading(_) => true,
            })
    }

    /// Whether this instance has no copies to send or to receive. If that holds for all, all copies are in place.
    pub(crate) fn is_settled(&self) -> bool {
        self.is_filled() && self.is_confirmed()
    }
}
