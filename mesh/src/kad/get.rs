//! Gets a value: collects the copies that a lookup meets, selects one, and repairs the servers that lack it.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::{cmp::Ordering, time::Duration};

use septa_core::{Instant, PeerId};

use super::{
    Distance, Error, K, Kademlia, Key, QueryError, QueryId, Record, Values,
    lookup::Lookup,
    pending::Pending,
    query::{Goal, Origin, Query},
    record::EXPIRY_SPREAD,
    replication::Replication,
    values::DEFAULT_MAX_LEN,
    wire::Message,
};

/// Number of closest copies that vote between values of one rank. Farther servers are more likely to have missed a
/// put. It also bounds the values that a get holds.
const VOTERS: usize = 5;
/// Maximum number of running repairs; further ones are skipped. Stops silent servers from piling up values in memory.
const MAX_REPAIRS: usize = 16;
/// A value that expires sooner is not repaired. The last second is rounded up on the wire, which could keep it alive.
pub(super) const MIN_REPAIRED_LIFE: Duration = Duration::from_secs(2);
/// A request that fails this late in a get has met silence. A server that has stopped refuses at once.
const SILENCE: Duration = Duration::from_secs(5);

/// The copies that a get has seen.
#[derive(Default, Debug)]
pub(super) struct Copies {
    quorum: Option<usize>,
    /// Number of valid copies of any rank.
    count: usize,
    /// The closest copies of the best rank.
    voters: BTreeMap<Distance, Record>,
    /// All servers with a copy of the best rank.
    up_to_date: BTreeSet<PeerId>,
    /// `None` until the store has responded.
    has_own_copy: Option<bool>,
    has_seen_too_long: bool,
    /// Number of servers that have stayed silent, and may have a copy. The own store can be one.
    silent: usize,
    /// With long values, the servers that have a copy are the slow ones.
    awaits_slow: bool,
    /// Whether this node has put the key meanwhile. A repair could undo that.
    pub(super) is_outdated: bool,
}

impl Copies {
    /// Whether the get can end. Without a quorum, it needs the responses of the `width` closest servers.
    pub(super) fn suffice(&self, lookup: &Lookup, pending: &Pending, width: usize) -> bool {
        match self.quorum {
            Some(quorum) if self.count >= quorum => true,
            _ if self.has_own_copy.is_none() => false,
            // The only server of a network has no other to wait for.
            None if self.count > 0 => lookup.has_converged(pending, width, 1),
            // A few censors next to the key must not hide it.
            _ => !lookup.is_empty() && lookup.has_converged(pending, K, if self.awaits_slow { usize::MAX } else { K }),
        }
    }

    fn add(&mut self, values: &Values, server: PeerId, record: Record) {
        // Most copies are the same, and a validator usually checks a signature.
        let is_known = self.voters.values().any(|known| known.value == record.value);
        if !is_known && let Err(error) = values.check_value(&record.key, &record.value) {
            self.has_seen_too_long |= matches!(error, QueryError::TooLong { .. });
            return;
        }

        self.count = self.count.saturating_add(1);
        match self.voters.values().next().map(|best| values.compare(&record.key, &record.value, &best.value)) {
            Some(Ordering::Less) => return,
            Some(Ordering::Greater) => {
                self.voters.clear();
                self.up_to_date.clear();
            }
            Some(Ordering::Equal) | None => {}
        }

        self.up_to_date.insert(server);
        self.voters.insert(record.key.distance(&server), record);
        if self.voters.len() > VOTERS.min(values.copies) {
            self.voters.pop_last();
        }
    }

    /// The copy that expires last is probably that of the latest put. Where that is unclear, the copies vote.
    fn best(&self) -> Option<&Record> {
        // The expiry of a copy from go or js does not show its age. `Record::decode` gives those no publisher.
        let knows_expiry = self.voters.values().all(|record| record.publisher.is_some());
        let latest = self.voters.values().map(|record| record.expires).max()?;
        let is_recent = |record: &&Record| !knows_expiry || record.expires.saturating_add(EXPIRY_SPREAD) >= latest;

        let votes = |record: &Record| self.voters.values().filter(|other| other.value == record.value).count();
        self.voters.values().rev().filter(is_recent).max_by_key(|record| (votes(record), record.expires))
    }
}

impl Kademlia {
    /// Starts a search for the value of `key`. After [`Event::Finished`](super::Event::Finished), call
    /// [`take_get`](Self::take_get).
    ///
    /// Without a `quorum`, it asks the closest servers and selects the best value. With one, it selects among the first
    /// so many valid copies, including that of this node; 0 counts as 1. That is faster, but can miss the latest put.
    /// Those of the closest servers that have responded with no value or a worse one are then sent the result.
    ///
    /// # Errors
    /// [`QueryError::Limit`] or [`QueryError::NoValidator`].
    #[doc(alias("get_record", "GetValue"))]
    pub fn get(&mut self, now: Instant, key: Key, quorum: Option<usize>) -> Result<QueryId, QueryError> {
        self.values.check_key(&key)?;
        self.can_query().then_some(()).ok_or(Error::TooManyQueries)?;

        let quorum = quorum.map(|quorum| quorum.max(1));
        let id = self.start(now, Origin::Application, Goal::Get, key.clone(), self.values.copies);
        if let Some(query) = self.queries.get_mut(&id) {
            // Each further request can bring a whole value that is not needed.
            query.lookup.narrow_to(quorum.unwrap_or(K));
            query.copies = Some(Box::new(Copies {
                quorum,
                awaits_slow: self.values.max_len > DEFAULT_MAX_LEN,
                ..Copies::default()
            }));
        }
        self.read_own_copy(now, id, &key);
        self.advance(now);
        Ok(id)
    }

    /// Returns the result of a finished [`get`](Self::get), once. It is `Ok(None)` if no server has a valid value.
    ///
    /// Until it is taken or [cancelled](Self::cancel), the query counts against `max_queries`.
    pub fn take_get(&mut self, query: QueryId) -> Option<Result<Option<Record>, QueryError>> {
        self.finished_gets.remove(&query)
    }

    /// Handles the record in the response to a lookup.
    pub(super) fn handle_copy(&mut self, now: Instant, id: QueryId, server: PeerId, response: &Message<'_>) {
        let Some(query) = self.queries.get_mut(&id).filter(|query| query.reads_values()) else { return };
        let record = response.record_of(&query.key, now, self.values.lifetime);
        match (&mut query.copies, record) {
            (Some(copies), Some(record)) => copies.add(&self.values, server, record),
            (Some(copies), None) => copies.has_seen_too_long |= response.is_truncated,
            (None, Some(record)) => self.published.handle_copy(&self.values, server, &record),
            (None, None) => {}
        }
    }

    /// Handles a request of a lookup, or a read of the own store, that has failed.
    pub(super) fn handle_missed_copy(&mut self, now: Instant, id: QueryId) {
        if let Some(Query { copies: Some(copies), started, .. }) = self.queries.get_mut(&id)
            && now >= started.saturating_add(SILENCE)
        {
            copies.silent = copies.silent.saturating_add(1);
        }
    }

    pub(super) fn handle_own_copy(&mut self, id: QueryId, record: Option<Record>) {
        let Some(copies) = self.queries.get_mut(&id).and_then(|query| query.copies.as_mut()) else { return };
        copies.has_own_copy = Some(record.is_some());
        if let Some(record) = record {
            copies.add(&self.values, self.local.id, record);
        }
    }

    /// Keeps the result of a get for the application. Returns whether it is a success.
    pub(super) fn end_get(&mut self, now: Instant, query: &Query, copies: &Copies, is_complete: bool) -> bool {
        let needed = copies.quorum.unwrap_or(1);
        let result = match copies.best() {
            Some(best) if copies.count >= needed => Ok(Some(best.clone())),
            Some(_) => Err(QueryError::NoQuorum { reached: copies.count, needed }),
            None if copies.has_seen_too_long => Err(QueryError::TooLong { max: self.values.max_len }),
            None if is_complete && copies.silent < query.lookup.answered().count() => Ok(None),
            None => Err(self.lookup_failure()),
        };
        // Not without a quorum: the repair would let the next get reach it with the word of one server.
        if let Ok(Some(best)) = &result {
            self.repair(now, query, copies, best);
        }

        let is_ok = result.is_ok();
        self.finished_gets.insert(query.id, result);
        is_ok
    }

    /// A different value of the same rank stays, because it may belong to a put that is under way.
    fn repair(&mut self, now: Instant, query: &Query, copies: &Copies, best: &Record) {
        let may_be_stale = copies.is_outdated || copies.has_seen_too_long || self.is_putting(&best.key);
        if may_be_stale || best.expires < now.saturating_add(MIN_REPAIRED_LIFE) {
            return;
        }
        if copies.has_own_copy == Some(true) && !copies.up_to_date.contains(&self.local.id) {
            self.write_own_copy(now, best.clone());
        }

        let closest = query.lookup.answered_among(self.values.copies);
        let lacking = Vec::from_iter(closest.filter(|server| !copies.up_to_date.contains(server)));
        if !lacking.is_empty() && self.running(Origin::Repair) < MAX_REPAIRS {
            let mut replication = Replication::new(now, best.clone(), 0, false);
            replication.send_to(lacking);
            self.start_put(now, Origin::Repair, replication);
        }
    }
}
