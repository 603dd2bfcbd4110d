//! Tells which peers ask for more than their share of a total rate.
//!
//! Each request is charged to its peer, also if it is refused. The rate pays the charges off, one for each peer in turn. So
//! only a peer that asks for more than an equal share builds up a debt.

use alloc::collections::VecDeque;

use super::admission::MAX_PEERS;
use crate::{
    Instant, PeerId,
    collections::OrdMap,
    node::Rate,
    shares::{Share, Shares},
};

/// Requests by which a peer can be ahead of its share.
const RESERVE: usize = 8;
/// The largest debt. A peer that has stopped flooding gets its reserve back after as many turns.
const MAX_DEBT: usize = 2 * RESERVE;

pub(super) struct Demand {
    rate: Rate,
    /// It has only reserves, since the rate's own bucket is the limit.
    account: Shares<PeerId>,
    debts: OrdMap<PeerId, Share>,
    /// Each peer with a debt, once.
    turns: VecDeque<PeerId>,
    paid_until: Instant,
}

impl Demand {
    pub(super) fn new(now: Instant, rate: Rate) -> Self {
        let reserve = RESERVE.min(usize::try_from(rate.burst).unwrap_or(RESERVE));
        let account = Shares::new(0).with_reserve(reserve, usize::MAX);
        Self { rate, account, debts: OrdMap::new(), turns: VecDeque::new(), paid_until: now }
    }

    pub(super) fn rate(&self) -> Rate {
        self.rate
    }

    /// Counts a request. Returns whether its peer is within its share.
    pub(super) fn count(&mut self, now: Instant, peer: PeerId) -> bool {
        self.pay_off(now);
        if !self.debts.contains_key(&peer) {
            if self.debts.len() >= MAX_PEERS {
                self.refund_next(MAX_DEBT);
            }
            self.turns.push_back(peer);
        }

        let debt = self.debts.entry(peer).or_default();
        let is_within_share = self.account.has_room(debt);
        if debt.held() < MAX_DEBT {
            self.account.charge(debt, 1);
        }
        is_within_share
    }

    fn pay_off(&mut self, now: Instant) {
        while !self.turns.is_empty() {
            let next = self.paid_until.saturating_add(self.rate.interval);
            if now < next {
                return;
            }
            self.paid_until = next;
            self.refund_next(1);
        }
        self.paid_until = now;
    }

    /// Lowers the debt of the peer whose turn it is.
    fn refund_next(&mut self, requests: usize) {
        let Some(peer) = self.turns.pop_front() else { return };
        let Some(debt) = self.debts.get_mut(&peer) else { return };
        self.account.refund(debt, requests);
        if debt.held() > 0 {
            self.turns.push_back(peer);
        } else {
            self.debts.remove(&peer);
        }
    }

    #[cfg(test)]
    pub(super) fn peers(&self) -> usize {
        self.debts.len()
    }
}
