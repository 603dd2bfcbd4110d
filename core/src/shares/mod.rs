//! Hands out what peers share in turns, such as bytes of memory or places for handlers.
//!
//! The owner keeps one [`Shares`], and a [`Share`] for each peer in its own table. Three rules make the account fair:
//!
//! * At the limit, peers wait in line. The one that holds the least goes first, and equals go in order of arrival.
//! * A peer that holds less than the reserve does not wait. So holders that give nothing back cannot lock it out.
//! * Half-received messages are given back only after they have grown. If they fill the limit, a few peers at a time get an
//!   overdraft to finish theirs.
//!
//! Peers are charged after they have taken something, by its real size. So each step can exceed a limit by that size.

#[cfg(test)]
mod tests;

use crate::collections::OrdMap;

/// The number of reserves that add up to a limit of bytes. By default, each is one block of a stream.
const RESERVES_IN_BYTES: usize = 4096;

/// A position in line: what the peer holds, and its ticket.
type Place = (usize, u64);

/// The account of all peers. `K` names a peer that waits.
#[derive(Debug)]
pub struct Shares<K> {
    limit: usize,
    reserve: usize,
    /// The total at which reserves end too. Stops ever new peers from taking a reserve each.
    ceiling: usize,
    max_overdrafts: usize,
    used: usize,
    /// The part of `used` that is unfinished.
    unfinished: usize,
    overdrafts: usize,
    line: OrdMap<Place, K>,
    /// The peers that wait although they have an overdraft. They go before the others.
    finishing: OrdMap<Place, K>,
    last_ticket: u64,
}

/// The part of one peer. [Close](Shares::close) it before you drop it.
#[derive(Debug, Default)]
pub struct Share {
    held: usize,
    unfinished: usize,
    /// Set while the peer waits.
    ticket: Option<u64>,
    has_overdraft: bool,
}

impl Share {
    /// Returns all that the peer holds.
    #[inline]
    pub fn held(&self) -> usize {
        self.held
    }

    /// Returns the part that the peer cannot give back until it gets more.
    #[inline]
    pub fn unfinished(&self) -> usize {
        self.unfinished
    }

    /// Whether the peer is in line.
    #[inline]
    pub fn is_waiting(&self) -> bool {
        self.ticket.is_some()
    }
}

impl<K: Copy> Shares<K> {
    /// Creates an account with a hard limit: it has no reserves, and one overdraft.
    pub fn new(limit: usize) -> Self {
        Self {
            limit,
            reserve: 0,
            ceiling: limit,
            max_overdrafts: 1,
            used: 0,
            unfinished: 0,
            overdrafts: 0,
            line: OrdMap::new(),
            finishing: OrdMap::new(),
            last_ticket: 0,
        }
    }

    /// Creates an account of received bytes, of which one peer can have `max_unfinished` in half-received messages.
    ///
    /// The reserves together can take as much again as the limit, and so can the overdrafts.
    pub fn of_bytes(limit: usize, max_unfinished: usize) -> Self {
        // With a single overdraft, a crowd on slow lines would upload one after another.
        let max_overdrafts = limit.checked_div(max_unfinished).unwrap_or(0).max(1);
        Self { max_overdrafts, ..Self::new(limit).with_reserve(limit / RESERVES_IN_BYTES, limit.saturating_mul(2)) }
    }

    /// Lets each peer hold `reserve` beyond the limit, until the total is at `ceiling`.
    #[must_use]
    pub fn with_reserve(self, reserve: usize, ceiling: usize) -> Self {
        Self { reserve, ceiling, ..self }
    }

    /// Replaces the limit with a hard one. Peers keep what they hold.
    pub fn set_hard_limit(&mut self, limit: usize) {
        self.limit = limit;
        self.reserve = 0;
    }

    /// Returns what all peers hold together.
    #[inline]
    pub fn used(&self) -> usize {
        self.used
    }

    /// Whether so much is free that any peer can take more, in any order.
    #[inline]
    pub fn is_ample(&self) -> bool {
        self.used < self.limit / 2
    }

    /// Whether the limit or its reserve lets a peer take more. Ignores the line, for an owner that cannot make peers wait.
    #[inline]
    pub fn has_room(&self, share: &Share) -> bool {
        self.used < self.limit || self.has_reserve(share.held)
    }

    /// Whether a peer can take more now. If not, it waits in line until [`next_turn`](Self::next_turn) names it.
    #[inline]
    pub fn ask(&mut self, key: K, share: &mut Share) -> bool {
        (self.is_ample() && !share.is_waiting()) || self.ask_in_turn(key, share)
    }

    #[inline(never)]
    fn ask_in_turn(&mut self, key: K, share: &mut Share) -> bool {
        if self.is_ample() || self.has_reserve(share.held) || (share.has_overdraft && self.can_finish()) {
            self.leave(share);
            return true;
        }

        let place = (share.held, share.ticket.unwrap_or(u64::MAX));
        let is_first = self.line.first_key_value().is_none_or(|(first, _)| place <= *first);
        if share.has_overdraft || !is_first || !self.has_room_in_line(share.held) {
            self.join(key, share);
            return false;
        }

        self.leave(share);
        if self.used >= self.limit && share.unfinished > 0 {
            share.has_overdraft = true;
            self.overdrafts = self.overdrafts.saturating_add(1);
        }
        true
    }

    /// Puts a peer in line. One that is in it keeps its place.
    pub fn join(&mut self, key: K, share: &mut Share) {
        if share.ticket.is_none() {
            self.last_ticket = self.last_ticket.saturating_add(1);
            share.ticket = Some(self.last_ticket);
            let place = (share.held, self.last_ticket);
            self.line_of(share).insert(place, key);
        }
    }

    /// Takes a peer out of the line.
    #[inline]
    pub fn leave(&mut self, share: &mut Share) {
        if let Some(ticket) = share.ticket.take() {
            self.line_of(share).remove(&(share.held, ticket));
        }
    }

    /// Returns the waiting peer that can take more now. Check it after each other call.
    ///
    /// That peer stays first until it [asks](Self::ask) or [leaves](Self::leave), so it must do one of those.
    #[inline]
    pub fn next_turn(&self) -> Option<K> {
        if let Some((_, key)) = self.finishing.first_key_value().filter(|_| self.can_finish()) {
            return Some(*key);
        }
        let (&(held, _), key) = self.line.first_key_value()?;
        self.has_room_in_line(held).then_some(*key)
    }

    /// Returns the number of peers in line.
    pub fn waiting(&self) -> usize {
        self.line.len().saturating_add(self.finishing.len())
    }

    /// Adds a finished amount to what a peer holds.
    #[inline]
    pub fn charge(&mut self, share: &mut Share, amount: usize) {
        self.set(share, share.held.saturating_add(amount), share.unfinished);
    }

    /// Takes back a finished amount.
    #[inline]
    pub fn refund(&mut self, share: &mut Share, amount: usize) {
        self.set(share, share.held.saturating_sub(amount), share.unfinished);
    }

    /// Sets all that a peer holds, and the part of it that is unfinished.
    #[inline]
    pub fn set(&mut self, share: &mut Share, held: usize, unfinished: usize) {
        let unfinished = unfinished.min(held);
        self.used = self.used.saturating_sub(share.held).saturating_add(held);
        self.unfinished = self.unfinished.saturating_sub(share.unfinished).saturating_add(unfinished);
        if share.is_waiting() || share.has_overdraft {
            self.reorder(share, held, unfinished);
        }
        share.held = held;
        share.unfinished = unfinished;
    }

    /// Gives back all that a peer holds, and its place in line.
    pub fn close(&mut self, share: &mut Share) {
        self.leave(share);
        self.set(share, 0, 0);
    }

    /// Updates the overdraft and the place of a peer whose amounts are about to change.
    #[inline(never)]
    fn reorder(&mut self, share: &mut Share, held: usize, unfinished: usize) {
        let before = share.held;
        let waiting = share.ticket.and_then(|ticket| Some((ticket, self.line_of(share).remove(&(before, ticket))?)));

        // A short message beside the long one must not end the overdraft, or each peer in turn could begin a long one.
        let added = held.saturating_sub(unfinished).saturating_sub(before.saturating_sub(share.unfinished));
        let settled = added.max(share.unfinished.saturating_sub(unfinished));
        if share.has_overdraft && settled >= share.unfinished.div_ceil(2) {
            share.has_overdraft = false;
            self.overdrafts = self.overdrafts.saturating_sub(1);
        }

        if let Some((ticket, key)) = waiting {
            self.line_of(share).insert((held, ticket), key);
        }
    }

    #[inline]
    fn has_reserve(&self, held: usize) -> bool {
        held < self.reserve && self.used < self.ceiling
    }

    /// Whether another finished message fits. If not, the application frees room by taking one.
    #[inline]
    fn can_finish(&self) -> bool {
        self.used.saturating_sub(self.unfinished) < self.limit
    }

    /// Whether the first in line can go.
    fn has_room_in_line(&self, held: usize) -> bool {
        let has_overdraft = self.overdrafts < self.max_overdrafts && self.can_finish();
        self.used < self.limit || self.has_reserve(held) || has_overdraft
    }

    fn line_of(&mut self, share: &Share) -> &mut OrdMap<Place, K> {
        if share.has_overdraft { &mut self.finishing } else { &mut self.line }
    }
}
