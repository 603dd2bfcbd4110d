//! Decides when to fetch which index from which neighbour.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    vec::Vec,
};
use core::{cmp::Reverse, time::Duration};

use septa_core::{
    Instant, PeerId,
    machine::{Peer, Violation},
};

use super::{Follower, pace::Pace};
use crate::registry::Head;

/// The bytes of an index for which a neighbour gets one more second.
const BYTES_PER_SECOND: usize = 64 * 1024;

/// The heads that neighbours have and this node wants: at most one for each admitted key and neighbour.
#[derive(Default, Debug)]
pub(super) struct Offers {
    keys: BTreeMap<PeerId, Wanted>,
    /// The keys that wait for their pace, or for the neighbour that was asked last.
    timers: BTreeSet<(Instant, PeerId)>,
    /// The keys that only busy or late neighbours offer.
    blocked: BTreeSet<PeerId>,
}

#[derive(Default, Debug)]
struct Wanted {
    offers: BTreeMap<Peer, Offer>,
    pace: Pace,
    /// The neighbour that was asked last, and when the next can be asked.
    asked: Option<(Peer, Instant)>,
    timer: Option<Instant>,
}

#[derive(Debug)]
struct Offer {
    head: Arc<Head>,
    /// A used offer stays, so that repeating the head causes no work.
    is_used: bool,
}

impl Offers {
    pub(super) fn timeout(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.timers.is_empty() && self.blocked.is_empty()
    }
}

impl Follower {
    pub(super) fn handle_head(&mut self, now: Instant, peer: Peer, head: Head) -> Result<(), Violation> {
        if !self.ledger.wants(&head) {
            return Ok(());
        }

        let key = head.key;
        let offers = &mut self.offers.keys.entry(head.key).or_default().offers;
        // Each head is verified once, however many neighbours send it.
        let same = offers.values().find(|offer| *offer.head == head).map(|offer| offer.head.clone());
        if offers.get(&peer).is_some_and(|offer| *offer.head >= head) {
            return Ok(());
        } else if same.is_none() && !head.is_signed_for(&self.ledger.catalogue.owner()) {
            return Err(Violation);
        }

        let is_used = self.ledger.continues(&head);
        offers.insert(peer, Offer { head: same.unwrap_or_else(|| Arc::new(head)), is_used });
        self.fetch(now, key);
        Ok(())
    }

    pub(super) fn handle_part(&mut self, now: Instant, peer: Peer, request: u32, part: &[u8]) -> Result<(), Violation> {
        let ended = self.neighbours.get_mut(&peer).and_then(|from| from.transfers.handle_part(now, request, part));
        let Some((head, index)) = ended else { return Ok(()) };
        let key = head.key;
        let before = self.head(&head.key).cloned();
        let has_come = index.is_some();
        // An honest follower passes on no malformed index.
        let result = index.map_or(Ok(()), |index| self.ledger.receive((*head).clone(), index));
        let has_changed = self.head(&key) != before.as_ref();

        let wanted = self.offers.keys.entry(key).or_default();
        wanted.asked.take_if(|(asked, _)| *asked == peer || has_changed);
        for offer in wanted.offers.values_mut() {
            offer.is_used |= has_come && offer.head == head;
        }
        if has_changed {
            wanted.pace.spend(now, &self.config);
            // The neighbour takes this as a confirmation.
            self.neighbours.entry(peer).and_modify(|from| _ = from.unsent.insert(key));
            if self.head(&key) == Some(&*head) { self.offer(now, key) } else { self.publish_own(now) }
        }

        self.fetch(now, key);
        while self.neighbours.get(&peer).is_some_and(|from| from.transfers.is_ready(now))
            && let Some(key) = self.blocked_on(peer)
        {
            self.fetch(now, key);
        }
        result
    }

    /// Forgets a neighbour's offers, and asks others for the indexes that it has not sent.
    pub(super) fn forget_offers(&mut self, now: Instant, peer: Peer) {
        let affected = Vec::from_iter(self.offers.keys.iter_mut().filter_map(|(key, wanted)| {
            let was_asked = wanted.asked.take_if(|(asked, _)| *asked == peer).is_some();
            (wanted.offers.remove(&peer).is_some() || was_asked).then_some(*key)
        }));
        for key in affected {
            self.fetch(now, key);
        }
    }

    pub(super) fn fetch_due(&mut self, now: Instant) {
        while let Some((_, key)) = self.offers.timers.first().filter(|(at, _)| *at <= now) {
            self.fetch(now, *key);
        }
    }

    fn blocked_on(&self, peer: Peer) -> Option<PeerId> {
        let offer = |key| self.offers.keys.get(key)?.offers.get(&peer);
        self.offers.blocked.iter().find(|key| offer(*key).is_some_and(|offer| !offer.is_used)).copied()
    }

    /// Uses the best offer for a key, or notes what the key waits for.
    ///
    /// A late transfer goes on beside the new one. Cancelling it could keep a slow link from ever finishing one.
    fn fetch(&mut self, now: Instant, key: PeerId) {
        let Offers { keys, timers, blocked } = &mut self.offers;
        let Some(wanted) = keys.get_mut(&key) else { return };
        if let Some(at) = wanted.timer.take() {
            timers.remove(&(at, key));
        }
        blocked.remove(&key);
        wanted.offers.retain(|_, offer| self.ledger.wants(&offer.head));

        while wanted.offers.values().any(|offer| !offer.is_used) {
            let opens = wanted.pace.opens(&self.config).max(wanted.asked.map_or(now, |(_, due)| due));
            if now < opens {
                timers.insert((*wanted.timer.insert(opens), key));
                return;
            }

            // The oldest connection wins a tie, so that an attacker gains nothing by returning under new ids.
            let usable = wanted.offers.iter_mut().filter_map(|(peer, offer)| {
                let from = self.neighbours.get(peer).filter(|from| !offer.is_used && from.transfers.is_ready(now))?;
                Some((*peer, Reverse(from.since), offer))
            });
            let best = usable.max_by_key(|(_, age, offer)| (offer.head.number, *age));
            let Some((peer, _, Offer { head, is_used })) = best else {
                blocked.insert(key);
                return;
            };

            let held = self.ledger.get(&key).map(|held| held.index.clone());
            let start = held.filter(|index| index.len() < head.size).unwrap_or_default();
            let extra = Duration::from_secs((head.size.saturating_sub(start.len()) / BYTES_PER_SECOND) as u64);
            let due = now.saturating_add(self.config.index_timeout).saturating_add(extra);
            self.neighbours.entry(peer).and_modify(|from| from.transfers.request(now, head.clone(), start, due));
            self.ready.insert(peer);
            *is_used = true;
            wanted.asked = Some((peer, due));
        }
    }
}
