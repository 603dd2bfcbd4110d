//! Hands records to a server that joins or returns, as in section 2.5 of the Kademlia paper.
//!
//! A new connection does not show whether the server has restarted, so it is asked for each value first. That also
//! keeps an older value from replacing a newer one. A handover never dials.

use core::{cmp::Ordering, ops::Bound, time::Duration};

use bytes::Bytes;
use septa_core::{Instant, PeerId, machine::Failure};

use super::{
    K, Kademlia, Key, Record,
    get::MIN_REPAIRED_LIFE,
    handover_queue::{Item, Stage},
    key::Point,
    pending::Purpose,
    wire::{self, Kind, Message},
};

/// Maximum number of records examined in one turn. Stops a stranger from holding up a node that has a large store.
const MAX_EXAMINED: usize = 64;
/// If a value has waited longer to be sent, the server is asked again, because it may have got a newer one.
const MAX_PUT_DELAY: Duration = Duration::from_secs(1);
/// A key that is announced within this time anyway is left out.
const SOON: Duration = Duration::from_secs(60);

impl Kademlia {
    /// Schedules a handover if the peer is in the routing table, and this node has any record.
    pub(super) fn start_handover(&mut self, now: Instant, peer: PeerId) {
        if self.item_after(None).is_some() && self.table.contains(Point::of(peer.as_bytes())) {
            self.handovers.insert(now, peer, &self.table);
        }
    }

    /// Chooses the next record for the server whose turn has come.
    pub(super) fn advance_handovers(&mut self, now: Instant) {
        let next = self.handovers.next_due(self.config.max_questions);
        let Some((_, server)) = next.filter(|(due, _)| *due <= now) else { return };
        self.handovers.pace(now, 0);

        let point = Point::of(server.as_bytes());
        let Some(handover) = self.handovers.get_mut(&server) else { return };
        if handover.has_failed() || !self.table.contains(point) {
            return self.handovers.remove(&server);
        }

        let mut cursor = handover.cursor.take();
        let mut stage = Stage::Waiting { until: now };
        for _ in 0..MAX_EXAMINED {
            let Some(item) = self.item_after(cursor.as_ref()) else { return self.handovers.remove(&server) };
            if let Item::Value(key) = &item
                && let Some(len) = self.value_for(now, server, key).map(|record| record.value.len())
            {
                self.handovers.pace(now, len);
                stage = Stage::Unsent { kind: Kind::GetValue, key: key.clone(), since: now };
                break;
            }
            if let Item::Provided(key) = &item
                && self.should_announce(now, point, key)
            {
                stage = Stage::Unsent { kind: Kind::AddProvider, key: key.clone(), since: now };
                break;
            }
            cursor = Some(item);
        }

        if let Some(handover) = self.handovers.get_mut(&server) {
            handover.cursor = cursor;
            handover.stage = stage;
        }
    }

    pub(super) fn next_of_handover(&mut self, now: Instant) -> Option<(PeerId, Purpose, Bytes)> {
        let (&server, handover) = self.handovers.next_unsent()?;
        let Stage::Unsent { kind, key, since } = &handover.stage else { return None };
        let key = key.clone();
        let record = self.storing.memory.get(&key);
        let kind = match *kind {
            Kind::PutValue if record.is_none() || now > since.saturating_add(MAX_PUT_DELAY) => Kind::GetValue,
            kind => kind,
        };
        handover.stage = Stage::Sent { kind, key: key.clone() };

        let request = match (kind, record) {
            (Kind::PutValue, Some(record)) => wire::encode_put(key.as_bytes(), &record.encode(now)),
            (Kind::AddProvider, _) => wire::encode(kind, key.as_bytes(), &[], &[&self.local], self.scope_of(&server)),
            _ => wire::encode_bare(kind, key.as_bytes()),
        };
        let purpose = if kind == Kind::AddProvider { Purpose::HandOverProvider } else { Purpose::HandOverValue };
        Some((server, purpose, request))
    }

    /// Handles the end of an `ADD_PROVIDER`. It has no response, and not even a reset shows that it was refused.
    pub(super) fn handle_provider_handed_over(&mut self, now: Instant, server: PeerId) {
        if let Some(handover) = self.handovers.get_mut(&server)
            && let Stage::Sent { kind: Kind::AddProvider, key } = &handover.stage
        {
            handover.complete(now, Item::Provided(key.clone()));
        }
    }

    /// Handles the outcome of a `GET_VALUE` or a `PUT_VALUE`.
    pub(super) fn handle_value_handed_over(
        &mut self,
        now: Instant,
        server: PeerId,
        response: Result<Message<'_>, Failure>,
    ) {
        let Some(handover) = self.handovers.get_mut(&server) else { return };
        let Stage::Sent { kind, key } = &handover.stage else { return };
        let key = key.clone();
        let theirs = response.as_ref().ok().and_then(|message| message.record_of(&key, now, self.values.lifetime));

        match (*kind, response) {
            // The server's value is too long to be compared.
            (Kind::GetValue, Ok(message)) if message.is_truncated => handover.complete(now, Item::Value(key)),
            (Kind::GetValue, Ok(_)) => self.offer_value(now, server, key, theirs),
            (Kind::GetValue, Err(_)) => handover.fail(now),
            _ if theirs.zip(self.storing.memory.get(&key)).is_some_and(|(echo, own)| echo.value == own.value) => {
                handover.complete(now, Item::Value(key));
            }
            _ => {
                // The server may refuse only this value, which must not hold up the others.
                handover.cursor = Some(Item::Value(key));
                handover.fail(now);
            }
        }
    }

    /// Sends the value of `key`, unless the server has one that is as good.
    fn offer_value(&mut self, now: Instant, server: PeerId, key: Key, theirs: Option<Record>) {
        let is_needed = match (self.stored_for(now, server, &key), theirs) {
            (Some(own), Some(theirs)) => self.supersedes(own, &theirs),
            (Some(own), None) => self.values.check_value(&key, &own.value).is_ok(),
            (None, Some(_)) => false,
            (None, None) => {
                // Another put may have replaced the value, which only the lookup of republishing finds out.
                self.published.handle_lost(now, server, &key);
                false
            }
        };

        let Some(handover) = self.handovers.get_mut(&server) else { return };
        if is_needed {
            handover.stage = Stage::Unsent { kind: Kind::PutValue, key, since: now };
        } else {
            handover.complete(now, Item::Value(key));
        }
    }

    fn supersedes(&self, own: &Record, theirs: &Record) -> bool {
        // A value that this node cannot validate may be a newer one, under rules that the server has.
        let is_valid = |record: &Record| self.values.check_value(&record.key, &record.value).is_ok();
        if own.value == theirs.value || !is_valid(theirs) || !is_valid(own) {
            return false;
        }
        match self.values.compare(&own.key, &own.value, &theirs.value) {
            Ordering::Greater => true,
            Ordering::Equal => own.is_later_than(theirs),
            Ordering::Less => false,
        }
    }

    fn item_after(&self, cursor: Option<&Item>) -> Option<Item> {
        let provided = |start| self.own_keys.first_key(start).cloned().map(Item::Provided);
        let start = match cursor {
            None => Bound::Unbounded,
            Some(Item::Value(key)) => Bound::Excluded(key),
            Some(Item::Provided(key)) => return provided(Bound::Excluded(key)),
        };
        let values = [self.storing.memory.first_key(start), self.published.schedule.first_key(start)];
        values.into_iter().flatten().min().cloned().map(Item::Value).or_else(|| provided(Bound::Unbounded))
    }

    /// Returns the stored or republished value of `key`, if the server should have it.
    fn value_for(&self, now: Instant, server: PeerId, key: &Key) -> Option<&Record> {
        self.stored_for(now, server, key).or_else(|| self.published.stored_on(server, key))
    }

    /// Returns the stored value of `key`, if this node can pass it on to the server.
    fn stored_for(&self, now: Instant, server: PeerId, key: &Key) -> Option<&Record> {
        let record = self.storing.memory.get(key)?;
        let validator = self.values.validator(key)?;

        // A server takes such a record for a new put, whatever its age. Far from the key, it can be outdated.
        let counts_as_put = record.publisher.is_none_or(|publisher| publisher == self.local.id);
        let local = Point::of(self.local.id.as_bytes());
        if counts_as_put && !self.table.is_among_closest(local, key.point(), self.values.copies) {
            return None;
        }

        // A publisher's own copy is not one of the configured number.
        let takes_place =
            record.publisher != Some(self.local.id) && key.distance(&self.local.id) < key.distance(&server);
        let places = self.values.copies.saturating_sub(takes_place.into());

        let can_send = self.table.is_among_closest(Point::of(server.as_bytes()), key.point(), places)
            && record.expires >= now.saturating_add(MIN_REPAIRED_LIFE)
            && !self.is_putting(key)
            && self.values.call(false, || (validator.can_put)(key, &self.local.id));
        can_send.then_some(record)
    }

    fn should_announce(&self, now: Instant, server: Point, key: &Key) -> bool {
        self.own_keys.due(key) > Some(now.saturating_add(SOON)) && self.table.is_among_closest(server, key.point(), K)
    }
}
