//! An instance's work as a holder, for its own requests and those of its peers.

use core::{num::NonZeroU64, time::Duration};

use septa_core::{Instant, machine::Violation};

use super::{
    message::{Entry, Write, Written},
    part::Cache,
};
use crate::{
    clock::{Clock, Stamp},
    placement::{MemberSet, Segment},
    store::Put,
    wire::Reader,
};

impl Cache {
    /// Whether this instance has seen every finished write to the segment that `reader` can know of.
    pub(super) fn is_current(&mut self, now: Instant, reader: usize, segment: Segment) -> bool {
        let holders = self.holders(segment);
        let mut is_current =
            holders.contains(self.this) && !self.leaving.contains(self.this) && self.shares_view(reader);
        for member in holders.iter().filter(|member| *member != self.this) {
            is_current &= self.links.use_lease(now, member);
        }
        is_current
    }

    pub(super) fn serve_write(&mut self, now: Instant, clock: &mut Clock, from: usize, write: Write<'_>) -> Written {
        let Write { entry, is_fill, skipped } = write;
        let segment = self.placement.segment(entry.key);
        clock.observe(now, entry.version);

        let put =
            if is_fill { self.replica.fill(now, segment, entry) } else { self.replica.write(now, segment, entry) };
        if let Some(link) = self.links.get_mut(from) {
            let (least, at) = link.writes.entry(segment).or_insert((entry.version, now));
            let has_ended = now.saturating_duration_since(*at) > self.config.request_timeout;
            *least = if has_ended { entry.version } else { entry.version.min(*least) };
            *at = now;
        }

        let lacking = if self.shares_view(from) { skipped } else { MemberSet::ALL };
        let mut lacking = self.pass_on(segment, entry.version, lacking);
        // An owner that has not heard of its replacement gets no writes, but still answers reads.
        let lagging = self.links.lagging(self.view.digest());
        if !lagging.is_empty() {
            lacking |= lagging & !self.holders(segment);
        }

        let wait = lacking.iter().map(|member| self.links.granted_for(now, member)).max().unwrap_or_default();
        let exceeded = NonZeroU64::new(self.config.max_bytes as u64).filter(|_| put == Put::TooLarge);
        let overruled = if put == Put::Superseded { Some(clock.tick(now)) } else { None };
        Written { overruled, wait, exceeded }
    }

    pub(super) fn serve_clear(&mut self, now: Instant, clock: &mut Clock, bucket: &str, stamp: Stamp) -> Written {
        clock.observe(now, stamp);
        self.replica.clear(bucket, stamp);
        Written { overruled: Some(clock.tick(now)), wait: Duration::ZERO, exceeded: None }
    }

    pub(super) fn serve_copies(
        &mut self,
        now: Instant,
        clock: &mut Clock,
        from: usize,
        entries: &[u8],
    ) -> Result<(), Violation> {
        let mut entries = Reader::new(entries);
        while !entries.is_empty() {
            let entry = Entry::decode(&mut entries)?;
            let segment = self.placement.segment(entry.key);
            clock.observe(now, entry.version);
            // Only news is passed on, so members whose views differ do not send it in a circle.
            if self.replica.merge(now, segment, entry) != Put::Stored {
                continue;
            }
            if !self.shares_view(from) {
                self.pass_on(segment, entry.version, !MemberSet::of([from]));
            } else if let Some(link) = self.links.get_mut(from) {
                link.copied.insert(segment);
            }
        }
        Ok(())
    }

    /// Owes the segment's entries from `since` on to the other holders among `members`, and returns those.
    pub(super) fn pass_on(&mut self, segment: Segment, since: Stamp, members: MemberSet) -> MemberSet {
        if members.is_empty() {
            return members;
        }
        let holders = self.holders(segment);
        self.has_strays |= !holders.contains(self.this);
        self.set_partners(self.partners | holders);
        let lacking = holders & members & self.others() & !self.leaving;
        for member in lacking.iter() {
            // A member without a link is owed everything when it connects.
            if let Some(link) = self.links.wake(member) {
                link.owe(segment, since);
            }
        }
        lacking
    }

    pub(super) fn shares_view(&self, member: usize) -> bool {
        member == self.this || self.links.get(member).is_some_and(|link| link.view == Some(self.view.digest()))
    }
}
