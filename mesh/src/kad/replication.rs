//! The second half of a put: sends a value to servers, and finds out which of them have stored it.

use alloc::{collections::BTreeMap, vec::Vec};
use core::cmp::Ordering;

use bytes::Bytes;
use septa_core::{Instant, PeerId, machine::Failure};

use super::{
    QueryError, Record, Values,
    pending::Pending,
    values::DEFAULT_MAX_LEN,
    wire::{self, Kind},
};

#[derive(Debug)]
pub(super) struct Replication {
    pub(super) record: Record,
    pub(super) quorum: usize,
    /// Whether it waits for an earlier put of the key, which must not overtake it.
    pub(super) is_queued: bool,
    /// Whether the servers come from a lookup. This node then stores a copy too.
    pub(super) is_to_closest: bool,
    pub(super) republishes: bool,
    reads_back: bool,
    request: Bytes,
    /// Empty during the lookup.
    servers: BTreeMap<PeerId, Stage>,
    unsent: Vec<PeerId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    Sending,
    /// The server has confirmed the value, and is asked for it.
    ReadingBack,
    /// The server has refused the value, and is asked whether it has a better one.
    Diagnosing,
    Stored,
    /// The server has a better value.
    Outranked,
    /// The server has confirmed the value, but returns another of the same rank.
    Overwritten,
    Refused,
    Lost,
}

impl Replication {
    pub(super) fn new(now: Instant, record: Record, quorum: usize, reads_back: bool) -> Self {
        Self {
            request: wire::encode_put(record.key.as_bytes(), &record.encode(now)),
            record,
            quorum,
            is_queued: false,
            is_to_closest: false,
            republishes: false,
            reads_back,
            servers: BTreeMap::new(),
            unsent: Vec::new(),
        }
    }

    pub(super) fn send_to(&mut self, servers: impl IntoIterator<Item = PeerId>) {
        self.servers = servers.into_iter().map(|server| (server, Stage::Sending)).collect();
        self.unsent = self.servers.keys().copied().collect();
    }

    pub(super) fn has_servers(&self) -> bool {
        !self.servers.is_empty()
    }

    pub(super) fn poll_next(&mut self) -> Option<(PeerId, Bytes)> {
        if self.is_queued {
            return None;
        }
        let server = self.unsent.pop()?;
        Some(match self.servers.get(&server)? {
            Stage::Sending => (server, self.request.clone()),
            _ => (server, wire::encode_bare(Kind::GetValue, self.record.key.as_bytes())),
        })
    }

    /// Handles the value in a server's response.
    pub(super) fn handle(&mut self, values: &Values, server: PeerId, response: Result<Option<Bytes>, Failure>) {
        let Some(stage) = self.servers.get_mut(&server) else { return };
        let Record { key, value: own, .. } = &self.record;
        let rank = |value: &[u8]| values.check_value(key, value).ok().map(|()| values.compare(key, value, own));

        *stage = match (*stage, response) {
            (Stage::Sending, Ok(Some(echo))) if echo == *own && self.reads_back => Stage::ReadingBack,
            (Stage::Sending | Stage::ReadingBack, Ok(Some(value))) if value == *own => Stage::Stored,
            (Stage::Sending, Ok(_) | Err(Failure::Reset | Failure::Closed)) if self.reads_back => Stage::Diagnosing,
            (Stage::Sending, Ok(_) | Err(Failure::Reset | Failure::Closed)) => Stage::Refused,
            (_, Ok(Some(value))) => match rank(&value) {
                Some(Ordering::Greater) => Stage::Outranked,
                Some(Ordering::Equal) if *stage == Stage::ReadingBack => Stage::Overwritten,
                _ => Stage::Refused,
            },
            (Stage::ReadingBack, Ok(_)) | (Stage::Diagnosing, _) => Stage::Refused,
            _ => Stage::Lost,
        };
        if matches!(stage, Stage::ReadingBack | Stage::Diagnosing) {
            self.unsent.push(server);
        }
    }

    /// Whether every server has an outcome. With a quorum, slow ones are not awaited, unless a long value slows them.
    pub(super) fn has_ended(&self, pending: &Pending) -> bool {
        let skips_slow = self.stored().count() >= self.quorum && self.record.value.len() <= DEFAULT_MAX_LEN;
        let is_awaited = |(server, stage): (&PeerId, &Stage)| {
            matches!(stage, Stage::Sending | Stage::ReadingBack | Stage::Diagnosing)
                && !(skips_slow && pending.is_slow(*server))
        };
        self.unsent.is_empty() && !self.servers.iter().any(is_awaited)
    }

    /// The servers that have stored the value.
    pub(super) fn stored(&self) -> impl Iterator<Item = PeerId> {
        self.servers.iter().filter(|(_, stage)| **stage == Stage::Stored).map(|(server, _)| *server)
    }

    /// Returns the number of servers that have stored the value. `silence` is the error if none has responded.
    pub(super) fn result(&self, silence: QueryError) -> Result<usize, QueryError> {
        let any = |wanted| self.servers.values().any(|stage| *stage == wanted);
        match self.stored().count() {
            // Servers without a copy accept an outdated value, but no get would return it.
            _ if any(Stage::Outranked) => Err(QueryError::Superseded),
            0 if any(Stage::Overwritten) => Err(QueryError::Superseded),
            0 if any(Stage::Refused) => Err(QueryError::ValueRefused),
            0 => Err(silence),
            reached if reached < self.quorum => Err(QueryError::NoQuorum { reached, needed: self.quorum }),
            reached => Ok(reached),
        }
    }
}
