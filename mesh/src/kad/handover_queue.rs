//! Decides when each server that has joined or returned gets the next request of its handover.

use alloc::collections::BTreeMap;
use core::time::Duration;

use septa_core::{Instant, PeerId};

use super::{Key, key::Point, table::Table, wire::Kind};

/// Time that a server has to stay connected first. A short-lived program then costs nothing.
const DELAY: Duration = Duration::from_secs(2);
/// Longest pause between two handovers to one server. Stops it from causing one with each new connection.
///
/// A server that has really restarted is empty meanwhile, so a longer pause would lose values in a rolling restart.
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// Maximum number of open requests. Stops silent strangers from using up the requests of the application.
const MAX_OPEN: usize = 8;
/// Minimum time between two records, for all servers together. Stops fresh identities from multiplying the requests.
const TIME_PER_RECORD: Duration = Duration::from_millis(10);
/// Further time for each byte of a value, which makes 250 kB a second. Stops fresh identities from filling the link.
const TIME_PER_BYTE: Duration = Duration::from_micros(4);
/// Number of consecutive failures that ends a handover. Stops a peer from drawing values that it does not echo.
const MAX_FAILURES: u32 = 8;

/// Has only servers that the routing table has admitted, so it needs no limit of its own.
#[derive(Default, Debug)]
pub(super) struct HandoverQueue {
    running: BTreeMap<PeerId, Handover>,
    backoffs: BTreeMap<Point, Backoff>,
    paused_until: Option<Instant>,
}

#[derive(Debug)]
struct Backoff {
    /// The start of the latest handover.
    start: Instant,
    pause: Duration,
}

#[derive(Debug)]
pub(super) struct Handover {
    /// The last record that is done.
    pub(super) cursor: Option<Item>,
    pub(super) stage: Stage,
    failures: u32,
}

/// A record of this node. A handover goes through the values first, each kind in the order of its keys.
#[derive(Clone, Debug)]
pub(super) enum Item {
    Value(Key),
    Provided(Key),
}

#[derive(Debug)]
pub(super) enum Stage {
    Waiting { until: Instant },
    Unsent { kind: Kind, key: Key, since: Instant },
    Sent { kind: Kind, key: Key },
}

impl Handover {
    /// Continues with the record after `item`.
    pub(super) fn complete(&mut self, now: Instant, item: Item) {
        *self = Self { cursor: Some(item), stage: Stage::Waiting { until: now }, failures: 0 };
    }

    /// Pauses for twice as long as after the previous failure.
    pub(super) fn fail(&mut self, now: Instant) {
        let pause = DELAY.saturating_mul(2_u32.saturating_pow(self.failures));
        self.failures = self.failures.saturating_add(1);
        self.stage = Stage::Waiting { until: now.saturating_add(pause) };
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failures >= MAX_FAILURES
    }
}

impl HandoverQueue {
    /// Schedules a handover from the first record, in place of a running one.
    pub(super) fn insert(&mut self, now: Instant, server: PeerId, table: &Table) {
        self.backoffs.retain(|point, _| table.contains(*point));

        let earliest = now.saturating_add(DELAY);
        let point = Point::of(server.as_bytes());
        let backoff = match self.backoffs.remove(&point) {
            Some(last) if now < last.start => last,
            Some(last) if now < last.start.saturating_add(MAX_BACKOFF) => Backoff {
                start: last.start.saturating_add(last.pause).max(earliest),
                pause: last.pause.saturating_mul(2).min(MAX_BACKOFF),
            },
            _ => Backoff { start: earliest, pause: DELAY },
        };

        let stage = Stage::Waiting { until: backoff.start };
        self.running.insert(server, Handover { cursor: None, stage, failures: 0 });
        self.backoffs.insert(point, backoff);
    }

    pub(super) fn remove(&mut self, server: &PeerId) {
        self.running.remove(server);
    }

    pub(super) fn get_mut(&mut self, server: &PeerId) -> Option<&mut Handover> {
        self.running.get_mut(server)
    }

    /// The server that has waited longest, and when its turn comes. Handovers get at most half of `max_requests`.
    pub(super) fn next_due(&self, max_requests: usize) -> Option<(Instant, PeerId)> {
        let waiting = self.running.iter().filter_map(|(server, handover)| match handover.stage {
            Stage::Waiting { until } => Some((until, *server)),
            Stage::Unsent { .. } | Stage::Sent { .. } => None,
        });
        let open = self.running.len().saturating_sub(waiting.clone().count());
        if open >= (max_requests / 2).clamp(1, MAX_OPEN) {
            return None;
        }

        let (until, server) = waiting.min()?;
        Some((until.max(self.paused_until.unwrap_or(until)), server))
    }

    pub(super) fn next_unsent(&mut self) -> Option<(&PeerId, &mut Handover)> {
        self.running.iter_mut().find(|(_, handover)| matches!(handover.stage, Stage::Unsent { .. }))
    }

    /// Delays all handovers for a record with a value of `len` bytes.
    pub(super) fn pace(&mut self, now: Instant, len: usize) {
        let transfer = TIME_PER_BYTE.saturating_mul(u32::try_from(len).unwrap_or(u32::MAX));
        self.paused_until = Some(now.saturating_add(TIME_PER_RECORD).saturating_add(transfer));
    }
}
