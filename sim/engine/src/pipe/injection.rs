//! Applies faults to a pipe, and counts those that have an effect.

use septa_core::Instant;

use super::{Pipe, faults::StallId};
use crate::plan::{FaultKind, Tamper};

impl Pipe {
    /// Blocks all arrivals until [`resume`](Self::resume) was called for every stall.
    pub(crate) fn stall(&mut self, why: Option<StallId>) {
        let faults = self.faults.get_or_insert_default();
        faults.stalls += 1;
        faults.idle_stalls.extend(why);
        self.wake_plain_sockets();
    }

    /// Ends one stall.
    pub(crate) fn resume(&mut self, why: Option<StallId>, now: Instant) {
        self.count_held_back(now);
        if let Some(faults) = &mut self.faults {
            faults.idle_stalls.retain(|idle| Some(*idle) != why);
            faults.stalls = faults.stalls.saturating_sub(1);
        }
        self.wake_plain_sockets();
        self.notify_reader(now);
        self.notify_writer(now);
    }

    pub(crate) fn limit_idle(&mut self, now: Instant, max: Option<std::time::Duration>) {
        self.faults.get_or_insert_default().max_idle = max;
        self.last_arrival = self.last_arrival.max(now);
    }

    /// Whether it has been idle for longer than its limit.
    pub(crate) fn has_expired(&self, now: Instant) -> bool {
        self.faults
            .as_ref()
            .and_then(|faults| faults.max_idle)
            .is_some_and(|max| now > self.last_arrival.saturating_add(max))
    }

    /// Resets the connection after `bytes` more bytes, unless an earlier reset is planned.
    pub(crate) fn plan_reset(&mut self, bytes: u64) {
        let after = self.carried.saturating_add(bytes);
        let planned = &mut self.faults.get_or_insert_default().planned_reset;
        *planned = Some(planned.map_or(after, |other| other.min(after)));
    }

    /// Cancels planned resets and tampering.
    pub(crate) fn cancel_faults(&mut self) {
        if let Some(faults) = &mut self.faults {
            faults.tampering.cancel_faults();
            faults.planned_reset = None;
        }
    }

    /// Cancels the planned reset of a connection that is already reset.
    pub(crate) fn forget_planned_reset(&mut self) {
        if let Some(faults) = &mut self.faults {
            faults.planned_reset = None;
        }
    }

    /// Resets this direction if it has reached its byte limit, and counts the fault if a plan set the limit.
    ///
    /// If it returns true, the caller resets the other direction.
    pub(crate) fn reset_if_exhausted(&mut self, now: Instant) -> bool {
        let planned = self.faults.as_mut().and_then(|faults| faults.planned_reset.take_if(|at| self.carried >= *at));
        let is_planned = planned.is_some();
        if !is_planned && self.common.options.reset_after.is_none_or(|limit| self.carried < limit) {
            return false;
        }
        let is_new = self.reset(now);
        if is_new && is_planned {
            self.common.sink.fired_between(FaultKind::Reset, self.from, self.to);
        }
        is_new
    }

    /// Injects a FIN, and counts the fault if it has an effect.
    pub(crate) fn cut_short(&mut self, now: Instant) {
        if !self.has_ended() && !self.has_reset() && !self.is_abandoned {
            self.finish(now);
            self.common.sink.fired_between(FaultKind::Fin, self.from, self.to);
        }
    }

    /// Plans to corrupt the data after `after` more bytes.
    pub(crate) fn tamper(&mut self, how: Tamper, after: u64) {
        let after = self.carried.saturating_add(after);
        self.faults.get_or_insert_default().tampering.add(after, how);
    }

    /// Counts the stalls that withhold an arrival from a waiting task.
    pub(super) fn count_held_back(&mut self, now: Instant) {
        if self.faults.as_ref().is_none_or(|faults| faults.idle_stalls.is_empty()) {
            return;
        }
        let is_due = |at: Option<Instant>| at.is_some_and(|at| at <= now);
        let reader_waits = self.reader.is_some() && is_due(self.next_arrival());
        let other_waits = self.other_writer.as_ref().is_some_and(|other| other.waker.is_some());
        let writer_waits = other_waits && is_due(self.hangup_arrival());
        if reader_waits || writer_waits {
            self.count_stalls();
        }
    }

    /// Counts the active stalls as having had an effect.
    pub(crate) fn count_stalls(&mut self) {
        for stall in self.faults.iter_mut().flat_map(|faults| faults.idle_stalls.drain(..)) {
            self.common.sink.fired_between(stall.kind, self.from, self.to);
        }
    }
}
