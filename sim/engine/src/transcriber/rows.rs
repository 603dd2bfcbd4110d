//! Keeps the rows of a transcript within limits.
//!
//! Each protocol and each host's log has its own share, so that heartbeats cannot displace rare messages. Rows near a
//! fault are kept longer, because a failure can show minutes after its cause.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use septa_core::Instant;

use super::{content::Formatter, protocols::Payload};
use crate::report::transcript::{Delivery, Entry, Flood, Line, LineKind, Message, Route, Row};

/// Maximum number of rows of one [`Share`].
pub(super) const MAX_ROWS: usize = 300;
/// Maximum number of shares for protocols and logs. Further protocols have one together, as do further logs.
pub(super) const MAX_SHARES: usize = 16;
/// Number of rows before and after a fault that count as near it.
pub(super) const NEAR: usize = 20;
/// A write of this length may have been cut into frames.
const LONG_WRITE: usize = 4_096;
/// So many messages within [`FLOOD_TIME`] are a flood, if the run also takes too many steps.
pub(super) const FLOOD_MESSAGES: usize = 1_000;
const FLOOD_TIME: Duration = Duration::from_secs(10);

/// Rows are numbered in the order in which they happen.
pub(super) type RowId = u64;

#[derive(Default)]
pub(super) struct Rows {
    kept: BTreeMap<RowId, Kept>,
    shares: BTreeMap<Share, VecDeque<RowId>>,
    next_id: RowId,
    /// Number of future rows that are still near the last fault.
    near_fault: usize,
    last_messages: VecDeque<(Instant, Route)>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Share {
    Protocol(Option<String>),
    Log(Option<usize>),
    Housekeeping,
    Connections,
    Faults,
    NearFaults,
}

struct Kept {
    at: Instant,
    gap: u64,
    is_near_fault: bool,
    item: Item,
}

enum Item {
    Message { route: Route, payload: Payload, delivery: Delivery },
    Line(Line),
}

impl Rows {
    pub(super) fn add_line(&mut self, now: Instant, line: Line) {
        let share = match line.kind {
            LineKind::Log(_) => self.share_or(Share::Log(line.hosts.first().copied()), Share::Log(None)),
            LineKind::Connection | LineKind::Socket => Share::Connections,
            LineKind::FaultBegins | LineKind::FaultEnds | LineKind::Effect => Share::Faults,
        };
        self.add(now, share.clone(), Item::Line(line));
        if share == Share::Faults {
            self.mark_fault();
        }
    }

    /// Adds a message and returns its row. That is `previous`, of the same stream, if it continues a long write.
    pub(super) fn add_message(
        &mut self,
        now: Instant,
        [from, to]: [usize; 2],
        payload: Payload,
        previous: Option<RowId>,
    ) -> RowId {
        if let Some(previous) = previous
            && self.continue_write(previous, &payload)
        {
            return previous;
        }

        let route = Route { from, to, protocol: payload.protocol.clone() };
        if self.last_messages.len() == FLOOD_MESSAGES {
            self.last_messages.pop_front();
        }
        self.last_messages.push_back((now, route.clone()));

        let share = match payload.is_housekeeping {
            true => Share::Housekeeping,
            false => self.share_or(Share::Protocol(Some(route.protocol.clone())), Share::Protocol(None)),
        };
        self.add(now, share, Item::Message { route, payload, delivery: Delivery::InFlight })
    }

    /// Adds bytes to a message, which is then in flight again.
    pub(super) fn append(&mut self, id: RowId, bytes: &[u8]) {
        if let Some(Kept { item: Item::Message { payload, delivery, .. }, .. }) = self.kept.get_mut(&id) {
            payload.content.get_or_insert_default().extend(bytes);
            *delivery = Delivery::InFlight;
        }
    }

    pub(super) fn settle(&mut self, id: RowId, settled: Delivery) {
        if let Some(Kept { item: Item::Message { delivery, .. }, .. }) = self.kept.get_mut(&id) {
            *delivery = settled;
        }
    }

    pub(super) fn contains(&self, id: RowId) -> bool {
        self.kept.contains_key(&id)
    }

    /// Keeps the rows around this moment longer.
    pub(super) fn mark_fault(&mut self) {
        for kept in self.kept.values_mut().rev().filter(|kept| !kept.item.is_housekeeping()).take(NEAR) {
            kept.is_near_fault = true;
        }
        self.near_fault = NEAR;
    }

    pub(super) fn flood(&self, now: Instant) -> Option<Flood> {
        let within = now.saturating_duration_since(self.last_messages.front()?.0);
        if self.last_messages.len() < FLOOD_MESSAGES || within > FLOOD_TIME {
            return None;
        }
        let mut counts = BTreeMap::new();
        for (_, route) in &self.last_messages {
            *counts.entry(route.clone()).or_default() += 1;
        }
        let mut routes = Vec::from_iter(counts);
        routes.sort_by_key(|(_, count)| Reverse(*count));
        Some(Flood { messages: FLOOD_MESSAGES, within, routes })
    }

    pub(super) fn finish(self, formatter: Formatter<'_>) -> Vec<Row> {
        let row = |kept: Kept| Row { at: kept.at, gap: kept.gap, entry: kept.item.into_entry(formatter) };
        self.kept.into_values().map(row).collect()
    }

    fn continue_write(&mut self, id: RowId, next: &Payload) -> bool {
        if let Some(kept) = self.kept.get_mut(&id)
            && let Item::Message { payload, delivery: Delivery::InFlight, .. } = &mut kept.item
            && let Some(content) = &mut payload.content
            && let Some(more) = &next.content
            && next.is_write
            && content.len >= LONG_WRITE
        {
            content.extend(&more.kept);
            content.len += more.len - more.kept.len();
            return true;
        }
        false
    }

    fn share_or(&self, own: Share, common: Share) -> Share {
        if self.shares.len() < MAX_SHARES || self.shares.contains_key(&own) { own } else { common }
    }

    fn add(&mut self, at: Instant, share: Share, item: Item) -> RowId {
        let is_near_fault = self.near_fault > 0 && !item.is_housekeeping();
        self.near_fault -= usize::from(is_near_fault);

        let id = self.next_id;
        self.next_id += 1;
        self.kept.insert(id, Kept { at, gap: 0, is_near_fault, item });

        let mut evicted = self.charge(share, id);
        if let Some(oldest) = evicted.filter(|oldest| self.kept[oldest].is_near_fault) {
            evicted = self.charge(Share::NearFaults, oldest);
        }
        if let Some(oldest) = evicted {
            self.remove(oldest);
        }
        id
    }

    /// Adds a row to a share, and returns the row that makes room for it.
    fn charge(&mut self, share: Share, id: RowId) -> Option<RowId> {
        let rows = self.shares.entry(share).or_default();
        rows.push_back(id);
        if rows.len() > MAX_ROWS { rows.pop_front() } else { None }
    }

    fn remove(&mut self, id: RowId) {
        if let Some(removed) = self.kept.remove(&id)
            && let Some((_, next)) = self.kept.range_mut(id..).next()
        {
            next.gap += removed.gap + u64::from(!removed.item.is_housekeeping());
        }
    }
}

impl Item {
    fn is_housekeeping(&self) -> bool {
        matches!(self, Self::Message { payload, .. } if payload.is_housekeeping)
    }

    fn into_entry(self, formatter: Formatter<'_>) -> Entry {
        match self {
            Self::Line(line) => Entry::Line(line),
            Self::Message { route, payload, delivery } => {
                let text = payload.describe(formatter);
                Entry::Message(Message { route, text, delivery, is_housekeeping: payload.is_housekeeping })
            }
        }
    }
}
