//! One direction of a TCP connection.

mod ending;
mod faults;
mod in_flight;
mod injection;
mod line;
mod plain;
mod tampering;
mod unsent;

#[cfg(test)]
mod tests;

use std::{
    io,
    sync::Arc,
    task::{Context, Poll, Waker, ready},
    time::Duration,
};

use septa_core::Instant;

use crate::{
    ids::{HostId, NO_HOST},
    link::{LinkOptions, Unevenness},
    plan::FaultKind,
    rng::LazyRng,
    schedule::{Alarm, AlarmId, Schedule},
    sink::Sink,
};
use ending::Ending;
use faults::Faults;
pub(crate) use faults::{Receiver, StallId};
use in_flight::InFlight;
pub(crate) use plain::Received;
use unsent::UnsentLimit;

/// The state shared by all pipes that were created with the same options.
#[derive(Clone)]
pub(crate) struct Common {
    pub(crate) schedule: Arc<Schedule>,
    pub(crate) sink: Arc<Sink>,
    pub(crate) options: LinkOptions,
    pub(crate) unevenness: Arc<Unevenness>,
}

impl Common {
    /// Returns the latency of a direction plus a random jitter.
    pub(crate) fn draw_latency(&self, from: HostId, to: HostId, rng: &mut LazyRng) -> Duration {
        let (latency, is_first_change) = self.unevenness.latency(self.options.latency, from, to);
        if is_first_change {
            self.sink.fired_between(FaultKind::UnevenLinks, from, to);
        }
        latency.saturating_add(self.options.draw_jitter(rng))
    }
}

/// Carries bytes, FIN, close and reset from one socket to the other.
///
/// They arrive in order, and not while a fault stalls the pipe.
///
/// Rarely used state is boxed, because each of thousands of connections has two pipes.
pub(crate) struct Pipe {
    common: Arc<Common>,
    /// The hosts at its ends.
    from: HostId,
    to: HostId,
    rng: LazyRng,
    in_flight: Option<Box<InFlight>>,
    carried: u64,
    /// When the line has sent everything that was written.
    line_free: Instant,
    /// The arrival time of the last write, which later writes must not overtake.
    last_arrival: Instant,
    ending: Option<Box<Ending>>,
    reader: Option<Waker>,
    /// Wakes the reader when the next data arrives. It may have fired already.
    arrival: Option<AlarmId>,
    /// The task that waits for room.
    writer: Option<Waker>,
    unsent_limit: Option<Box<UnsentLimit>>,
    other_writer: Option<Box<OtherWriter>>,
    /// The reader's end was closed.
    is_abandoned: bool,
    faults: Option<Box<Faults>>,
}

/// A task at the reader's end that is blocked writing the opposite pipe, and must learn of a hangup.
#[derive(Default)]
struct OtherWriter {
    /// None once it is woken.
    waker: Option<Waker>,
    /// Wakes it when the hangup arrives. It may have fired already.
    alarm: Option<AlarmId>,
}

/// The result of a write.
pub(crate) struct Written {
    /// The number of bytes accepted.
    pub(crate) count: usize,
    /// The bytes that are sent instead, if a fault changed them.
    pub(crate) changed: Option<Vec<u8>>,
}

impl Pipe {
    pub(crate) fn new(common: Arc<Common>, (from, to): (HostId, HostId), rng: LazyRng) -> Self {
        Self {
            common,
            from,
            to,
            rng,
            in_flight: None,
            carried: 0,
            line_free: Instant::EPOCH,
            last_arrival: Instant::EPOCH,
            ending: None,
            reader: None,
            arrival: None,
            writer: None,
            unsent_limit: None,
            other_writer: None,
            is_abandoned: false,
            faults: None,
        }
    }

    pub(crate) fn sender(&self) -> HostId {
        self.from
    }

    pub(crate) fn receiver(&self) -> HostId {
        self.to
    }

    /// Reads bytes that have arrived; 0 means EOF.
    pub(crate) fn read(&mut self, cx: &mut Context<'_>, now: Instant, out: &mut [u8]) -> Poll<io::Result<usize>> {
        if self.is_reset(now) {
            self.ending().has_failed = true;
            self.stop_waiting();
            self.in_flight = None;
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        match self.next_arrival() {
            Some(arrives) if arrives <= now && !self.is_stalled() => self.stop_waiting(),
            next => {
                self.wait(cx.waker(), next, now);
                return Poll::Pending;
            }
        }
        let limit = self.common.options.read_cut.limit(&mut self.rng).min(out.len());
        let count = self.in_flight.as_mut().map_or(0, |in_flight| in_flight.take(now, &mut out[..limit]));
        self.make_room(count);
        Poll::Ready(Ok(count))
    }

    /// Lets the writer go on after `count` bytes were read.
    fn make_room(&mut self, count: usize) {
        self.in_flight.take_if(|in_flight| in_flight.len() == 0);
        if count > 0
            && let Some(writer) = self.writer.take()
        {
            writer.wake();
        }
    }

    /// The arrival time of the next unread bytes, of the FIN after them, or of a reset.
    fn next_arrival(&self) -> Option<Instant> {
        let bytes = self.in_flight.as_ref().and_then(|in_flight| in_flight.next_arrival());
        let Some(ending) = &self.ending else { return bytes };
        [bytes.or(ending.end.filter(|_| !ending.is_end_received)), ending.reset].into_iter().flatten().min()
    }

    /// Returns the closing state, and creates it if needed.
    fn ending(&mut self) -> &mut Ending {
        self.ending.get_or_insert_default()
    }

    fn has_ended(&self) -> bool {
        self.ending.as_ref().is_some_and(|ending| ending.end.is_some())
    }

    /// Whether a reset is in flight or has arrived.
    fn has_reset(&self) -> bool {
        self.ending.as_ref().is_some_and(|ending| ending.reset.is_some())
    }

    fn is_reset(&self, now: Instant) -> bool {
        self.ending.as_ref().is_some_and(|ending| ending.is_reset(self.is_stalled(), now))
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.faults.as_ref().is_some_and(|faults| faults.stalls > 0)
    }

    /// Whether the reader's end has learned of a close or reset, so that its writes fail.
    pub(crate) fn is_write_broken(&mut self, now: Instant) -> bool {
        let is_stalled = self.is_stalled();
        let Some(ending) = &mut self.ending else { return false };
        ending.is_write_broken |= !is_stalled && ending.hangup_arrival().is_some_and(|at| at <= now);
        ending.is_write_broken
    }

    fn hangup_arrival(&self) -> Option<Instant> {
        self.ending.as_ref()?.hangup_arrival()
    }

    fn wait(&mut self, waker: &Waker, next: Option<Instant>, now: Instant) {
        match &mut self.reader {
            Some(reader) => reader.clone_from(waker),
            reader => *reader = Some(waker.clone()),
        }
        self.count_held_back(now);
        match next {
            Some(arrives) if !self.is_stalled() => self.await_arrival(arrives),
            _ => self.stop_arrival(),
        }
    }

    /// Wakes the reader at the arrival time. An earlier poll would find nothing.
    fn await_arrival(&mut self, arrives: Instant) {
        let Some(reader) = &self.reader else { return };
        set_alarm(&self.common.schedule, &mut self.arrival, reader, arrives);
    }

    /// Unregisters the reader. The next blocked read registers it again.
    fn stop_waiting(&mut self) {
        self.reader = None;
        self.stop_arrival();
    }

    fn stop_arrival(&mut self) {
        if let Some(id) = self.arrival.take() {
            self.common.schedule.stop(id);
        }
    }

    fn room(&self) -> usize {
        let held = self.in_flight.as_ref().map_or(0, |in_flight| in_flight.len());
        self.common.options.capacity.max(1).saturating_sub(held)
    }

    /// Accepts a prefix of `data`.
    pub(crate) fn write(&mut self, cx: &mut Context<'_>, now: Instant, data: &[u8]) -> Poll<io::Result<Written>> {
        if self.has_ended() {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let room = self.room();
        if room == 0 && !data.is_empty() {
            self.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        ready!(self.poll_unsent(cx, now));
        let count = data.len().min(room).min(self.draw_write_limit());
        let arrives = self.occupy_line(now, count);
        let begin = self.carried;
        self.carried += count as u64;
        let changed = self.tamper_with(begin, &data[..count]);
        let sent = changed.as_deref().unwrap_or(&data[..count]);
        if !sent.is_empty() {
            self.in_flight.get_or_insert_default().push(arrives, sent);
        }
        self.notify_reader(now);
        Poll::Ready(Ok(Written { count, changed }))
    }

    /// Returns the replacement of the bytes written at offset `begin`, if a fault changes them.
    fn tamper_with(&mut self, begin: u64, written: &[u8]) -> Option<Vec<u8>> {
        // Changing data that can no longer be read would have no effect, and must not count.
        let is_read = !self.has_reset() && !self.is_abandoned;
        let tampering = &mut self.faults.as_mut()?.tampering;
        let fired = |kind| self.common.sink.fired_between(kind, self.from, self.to);
        let affects = is_read && tampering.affects(begin + written.len() as u64);
        affects.then(|| tampering.apply(begin, written, &mut self.rng, fired))
    }

    /// Wakes `waker` when the reader's end learns of a close or reset.
    pub(crate) fn await_hangup(&mut self, waker: &Waker, now: Instant) {
        match &mut self.other_writer.get_or_insert_default().waker {
            Some(writer) => writer.clone_from(waker),
            writer => *writer = Some(waker.clone()),
        }
        self.notify_writer(now);
    }

    /// Unregisters the task that was blocked writing the opposite pipe.
    pub(crate) fn forget_writer(&mut self) {
        if let Some(id) = self.other_writer.take().and_then(|other| other.alarm) {
            self.common.schedule.stop(id);
        }
    }

    pub(crate) fn finish(&mut self, now: Instant) {
        if !self.has_ended() && !self.has_reset() {
            self.ending().end = Some(self.occupy_line(now, 0));
            self.notify_reader(now);
        }
    }

    /// Closes the writer's end, which also stops receiving.
    pub(crate) fn close(&mut self, now: Instant) {
        self.forget_unsent_limit();
        let was_open = !self.has_ended();
        self.finish(now);
        let told = self.ending().end.filter(|_| was_open);
        self.ending().closed = Some(told.unwrap_or_else(|| self.occupy_line(now, 0)));
        self.notify_writer(now);
    }

    /// Sends a reset after all earlier data. Data that is still unread when it arrives is lost.
    ///
    /// Returns false if it has no effect.
    pub(crate) fn reset(&mut self, now: Instant) -> bool {
        self.reset_from(now, now)
    }

    /// Works like [`reset`](Self::reset), for a reset that is sent at `sent`.
    pub(crate) fn reset_from(&mut self, sent: Instant, now: Instant) -> bool {
        if self.has_reset() {
            return false;
        }
        self.ending().reset = Some(self.occupy_line(sent.max(now), 0));
        self.notify_reader(now);
        self.notify_writer(now);
        !self.is_abandoned
    }

    /// Works like [`reset`](Self::reset), without any delay.
    pub(crate) fn reset_at_once(&mut self, now: Instant) {
        let reset = &mut self.ending().reset;
        *reset = Some(reset.map_or(now, |at| at.min(now)));
        self.notify_reader(now);
        self.notify_writer(now);
    }

    /// Closes the reader's end. Data in flight will never be read.
    pub(crate) fn abandon(&mut self, now: Instant) {
        self.count_held_back(now);
        self.is_abandoned = true;
        self.stop_waiting();
        self.forget_writer();
    }

    /// Whether unread bytes have arrived.
    pub(crate) fn has_unread(&self, now: Instant) -> bool {
        let Some(in_flight) = &self.in_flight else { return false };
        let has_arrival = in_flight.next_arrival().is_some_and(|arrives| arrives <= now) && !self.is_stalled();
        (has_arrival || in_flight.received() > 0) && !self.is_reset(now)
    }

    /// Wakes the reader at the next arrival. Called when something was sent or a stall ended.
    fn notify_reader(&mut self, now: Instant) {
        if self.is_stalled() {
            return self.count_held_back(now);
        }
        match self.next_arrival() {
            Some(arrives) if arrives > now => self.await_arrival(arrives),
            Some(_) => self.reader.take().into_iter().for_each(Waker::wake),
            None => {}
        }
    }

    /// Wakes the writer of the opposite pipe when a hangup arrives.
    fn notify_writer(&mut self, now: Instant) {
        if self.is_stalled() {
            return self.count_held_back(now);
        }
        let (Some(arrives), Some(other)) = (self.hangup_arrival(), &mut self.other_writer) else { return };
        match &other.waker {
            Some(writer) if arrives > now => set_alarm(&self.common.schedule, &mut other.alarm, writer, arrives),
            _ => other.waker.take().into_iter().for_each(Waker::wake),
        }
    }
}

/// Wakes `waker` at `at`. Keeps the existing alarm instead if that has not fired.
fn set_alarm(schedule: &Schedule, alarm: &mut Option<AlarmId>, waker: &Waker, at: Instant) {
    if alarm.as_ref().is_some_and(|id| schedule.keep(id, waker)) {
        return;
    }
    if let Some(id) = alarm.take() {
        schedule.stop(id);
    }
    let new = Alarm { waker: waker.clone(), host: NO_HOST, deadline: at, is_late: false };
    *alarm = Some(schedule.set(Some(at), new));
}
