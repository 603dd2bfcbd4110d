//! Starts and ends the puts of values.

use alloc::{boxed::Box, collections::BTreeSet, vec::Vec};

use bytes::Bytes;
use septa_core::{Instant, PeerId, log, machine::Failure};

use super::{
    Error, Kademlia, Key, QueryError, QueryId, Record,
    query::{Goal, Origin, Query},
    replication::Replication,
    wire::Message,
};

/// Maximum number of values that are republished at once. Leaves most requests to the application.
const MAX_REPUBLISHING: usize = 4;

impl Kademlia {
    /// Starts storing a value on the closest servers. After [`Event::Finished`](super::Event::Finished), call
    /// [`take_put`](Self::take_put).
    ///
    /// It succeeds if `quorum` other servers have stored the value; 0 counts as 1. Once any has, this node republishes
    /// it until [`unpublish`](Self::unpublish), or until another put has replaced it.
    ///
    /// # Errors
    /// A limit is reached, or this node's own [`Values`](super::Values) do not allow the value. Nothing changes.
    #[doc(alias("put_record", "PutValue"))]
    pub fn put(
        &mut self,
        now: Instant,
        key: Key,
        value: impl Into<Bytes>,
        quorum: usize,
    ) -> Result<QueryId, QueryError> {
        let value = value.into();
        self.check_put(&key, &value)?;
        let republishes = self.values.republish_interval().is_some();
        if republishes && !self.can_publish(&key) {
            return Err(Error::TooManyValues.into());
        }

        let mut replication = self.replication(now, key, value, quorum);
        replication.republishes = republishes;
        Ok(self.start_put(now, Origin::Application, replication))
    }

    /// Works like [`put`](Self::put), but sends the value only to `servers`, and only once.
    ///
    /// Each has to be connected, or have an address in the node's book. They can pass the value on, like any other.
    ///
    /// # Errors
    /// Also [`QueryError::NoServers`], if `servers` has no other peer.
    #[doc(alias = "put_record_to")]
    pub fn put_to(
        &mut self,
        now: Instant,
        key: Key,
        value: impl Into<Bytes>,
        servers: &[PeerId],
        quorum: usize,
    ) -> Result<QueryId, QueryError> {
        let value = value.into();
        self.check_put(&key, &value)?;

        let mut replication = self.replication(now, key, value, quorum);
        replication.send_to(servers.iter().copied().filter(|server| *server != self.local.id));
        if !replication.has_servers() {
            return Err(QueryError::NoServers);
        }
        Ok(self.start_put(now, Origin::Application, replication))
    }

    /// Returns the result of a finished put, once: the number of other servers that have stored the value.
    ///
    /// Until it is taken or [cancelled](Self::cancel), the query counts against `max_queries`.
    pub fn take_put(&mut self, query: QueryId) -> Option<Result<usize, QueryError>> {
        self.finished_puts.remove(&query)
    }

    /// Stops republishing the value of `key`. The protocol cannot delete a value, so servers keep it until it expires.
    #[doc(alias = "remove_record")]
    pub fn unpublish(&mut self, key: &Key) {
        self.published.remove(key);
        self.cancel_republishing(key);
        for replication in self.puts_of(key) {
            replication.republishes = false;
        }
    }

    pub(super) fn start_put(&mut self, now: Instant, origin: Origin, mut replication: Replication) -> QueryId {
        let key = replication.record.key.clone();
        replication.is_queued = self.is_putting(&key);
        replication.is_to_closest = !replication.has_servers();

        let id = self.start(now, origin, Goal::Put, key, self.values.copies);
        if let Some(query) = self.queries.get_mut(&id) {
            query.replication = Some(Box::new(replication));
        }
        id
    }

    pub(super) fn is_putting(&self, key: &Key) -> bool {
        self.queries.values().any(|query| query.goal == Goal::Put && query.key == *key)
    }

    pub(super) fn can_republish(&self) -> bool {
        // A server that cannot be dialed is in no table.
        (self.table.len() > 0 || self.neighbours.values().any(|neighbour| neighbour.may_serve))
            && self.running(Origin::Republish) < MAX_REPUBLISHING
    }

    /// Gives up the values whose lookups have shown them to be replaced, and republishes those that are due.
    pub(super) fn republish(&mut self, now: Instant) {
        let replaced = self.queries.values().filter(|query| {
            query.origin == Origin::Republish && query.is_replicating() && self.published.is_replaced(&query.key)
        });
        for key in Vec::from_iter(replaced.map(|query| query.key.clone())) {
            log!(DEBUG, "a value of the DHT is no longer republished, because another put has replaced it");
            self.published.remove(&key);
            self.cancel_republishing(&key);
        }

        while self.published.schedule.next_due().is_some()
            && self.can_republish()
            && let Some((key, value)) = self.published.pop_due(now)
        {
            // Joining the network again makes a value due even during its round.
            self.cancel_republishing(&key);
            if self.values.check_value(&key, &value).is_ok() {
                let mut replication = self.replication(now, key, value, 1);
                replication.republishes = true;
                self.start_put(now, Origin::Republish, replication);
            } else {
                log!(WARN, "a value of the DHT is no longer republished, because it has become invalid");
                self.published.remove(&key);
            }
        }
    }

    pub(super) fn handle_replicated(
        &mut self,
        now: Instant,
        id: QueryId,
        server: PeerId,
        response: Result<Message<'_>, Failure>,
    ) {
        if let Some(Query { key, replication: Some(replication), .. }) = self.queries.get_mut(&id) {
            let value = response.map(|message| Some(message.record_of(key, now, self.values.lifetime)?.value));
            replication.handle(&self.values, server, value);
        }
    }

    /// Lets the next put of `key` go ahead, and keeps the running gets from repairing it with an older value.
    pub(super) fn handle_put_removed(&mut self, key: &Key) {
        if let Some(next) = self.puts_of(key).next() {
            next.is_queued = false;
        }
        for query in self.queries.values_mut().filter(|query| query.key == *key) {
            if let Some(copies) = &mut query.copies {
                copies.is_outdated = true;
            }
        }
    }

    /// Keeps the result of a put for the application, and its value for republishing. Returns whether it is a success.
    pub(super) fn end_put(&mut self, now: Instant, query: &Query, replication: &Replication) -> bool {
        let silence = if replication.is_to_closest { self.lookup_failure() } else { QueryError::NoServers };
        let result = replication.result(silence);
        let has_taken_effect = matches!(result, Ok(_) | Err(QueryError::NoQuorum { .. }));

        if has_taken_effect && replication.is_to_closest {
            self.write_own_copy(now, replication.record.clone());
        }
        if has_taken_effect && replication.republishes {
            self.cancel_republishing(&query.key);
            let servers = replication.stored().collect();
            if query.origin == Origin::Republish {
                self.published.renew(now, &self.values, &query.key, servers);
            } else {
                self.published.insert(now, &self.values, &replication.record, servers);
            }
        } else if query.origin == Origin::Republish {
            self.published.reschedule(now, &self.values, &query.key, 0);
        }

        if query.origin == Origin::Application {
            self.finished_puts.insert(query.id, result);
        }
        result.is_ok()
    }

    fn check_put(&self, key: &Key, value: &[u8]) -> Result<(), QueryError> {
        self.can_query().then_some(()).ok_or(Error::TooManyQueries)?;
        self.values.check_key(key)?;
        self.values.check_value(key, value)
    }

    /// Whether there is room to republish `key`, even if all running puts succeed.
    fn can_publish(&self, key: &Key) -> bool {
        let running = self.queries.values().filter_map(|query| query.replication.as_deref());
        let keys = running.filter(|put| put.republishes).map(|put| &put.record.key).chain([key]);
        let new = BTreeSet::from_iter(keys.filter(|key| !self.published.schedule.contains(key)));
        self.published.schedule.len().saturating_add(new.len()) <= self.config.max_own_keys
    }

    fn replication(&self, now: Instant, key: Key, value: Bytes, quorum: usize) -> Replication {
        let expires = now.saturating_add(self.values.lifetime);
        let record = Record { key, value, publisher: Some(self.local.id), expires };
        Replication::new(now, record, quorum.max(1), self.values.reads_back)
    }

    /// The running puts of `key`, the oldest first.
    fn puts_of(&mut self, key: &Key) -> impl Iterator<Item = &mut Replication> {
        let queries = self.queries.values_mut().filter(move |query| query.key == *key);
        queries.filter_map(|query| query.replication.as_deref_mut())
    }

    fn cancel_republishing(&mut self, key: &Key) {
        self.queries.retain(|_, query| query.origin != Origin::Republish || query.key != *key);
        self.handle_put_removed(key);
    }
}
