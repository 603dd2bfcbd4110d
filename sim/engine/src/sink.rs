//! The sink that receives every event of a run.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use septa_core::{Instant, crypto::Provider};

use crate::{
    event::Event,
    export::{Exported, Exporter},
    ids::HostId,
    plan::FaultKind,
    recorder::Recorder,
    report::Report,
    schedule::Schedule,
    stats::{Counters, Stats},
    trace::{Trace, TraceHash},
    traffic::Traffic,
    transcriber::Transcriber,
};

/// Turns events into the trace hash, the counters and, on request, a recording, a transcript and an export.
///
/// It changes nothing in the simulation and only reads its time, so callers can emit while they hold a lock.
pub(crate) struct Sink {
    schedule: Arc<Schedule>,
    pub(crate) traffic: Traffic,
    trace: Trace,
    counters: Arc<Counters>,
    fired: Mutex<BTreeMap<FaultKind, u64>>,
    /// The numbers of the connections that count as lost. Both ends can report one.
    lost: Mutex<BTreeSet<u64>>,
    /// Saves a lock per event in runs without observers.
    is_observed: AtomicBool,
    observers: Mutex<Observers>,
}

#[derive(Default)]
struct Observers {
    recorder: Option<Recorder>,
    exporter: Option<Exporter>,
    transcriber: Option<Transcriber>,
    last_transcribed_step: u64,
}

impl Sink {
    pub(crate) fn new(schedule: Arc<Schedule>) -> Self {
        Self {
            schedule,
            traffic: Traffic::default(),
            trace: Trace::new(),
            counters: Arc::default(),
            fired: Mutex::default(),
            lost: Mutex::default(),
            is_observed: AtomicBool::new(false),
            observers: Mutex::default(),
        }
    }

    /// Takes an event that happens now.
    // Each caller passes a fixed variant, so inlining leaves only that arm of each match.
    #[inline(always)]
    pub(crate) fn emit(&self, event: Event<'_>) {
        let now = self.now();
        self.trace.add(now, event);
        match event {
            Event::Read { count: count @ 1.., .. } => self.counters.add_delivery(count),
            Event::TimerExpired => self.counters.add_timer(),
            Event::Host { .. } => self.counters.add_host(),
            Event::Connected { .. } => self.counters.add_connection(),
            Event::Failed { socket, why: io::ErrorKind::ConnectionReset, .. } => self.count_as_lost(socket),
            Event::Fired { kind, .. } => {
                *self.fired.lock().unwrap_or_else(PoisonError::into_inner).entry(kind).or_default() += 1;
            }
            _ => {}
        }
        if self.is_observed.load(Ordering::Relaxed) {
            self.notify_observers(now, event);
        }
    }

    /// Counts a datagram that a host has read.
    pub(crate) fn count_datagram(&self, host: HostId, len: usize) {
        self.counters.add_delivery(len);
        self.traffic.count(|| host);
    }

    /// Counts the connection of a socket as lost, once.
    pub(crate) fn count_as_lost(&self, socket: u64) {
        if self.lost.lock().unwrap_or_else(PoisonError::into_inner).insert(socket / 2) {
            self.counters.add_lost_connection();
        }
    }

    /// Emits that a fault had an effect on one host.
    pub(crate) fn fired(&self, kind: FaultKind, host: HostId) {
        self.fired_between(kind, host, host);
    }

    /// Emits that a fault had an effect on traffic from one host to another.
    pub(crate) fn fired_between(&self, kind: FaultKind, from: HostId, to: HostId) {
        self.emit(Event::Fired { kind, from, to });
    }

    /// Starts the step that the following events belong to, and returns its number.
    #[inline]
    pub(crate) fn begin_step(&self) -> u64 {
        self.counters.add_step()
    }

    /// True time.
    #[inline]
    pub(crate) fn now(&self) -> Instant {
        self.schedule.now()
    }

    pub(crate) fn hash(&self) -> TraceHash {
        self.trace.value()
    }

    pub(crate) fn stats(&self) -> Stats {
        self.counters.stats()
    }

    /// How often faults of each kind had an effect, such as delayed bytes or a failed dial.
    ///
    /// A fault on an idle link or host does not count.
    pub(crate) fn faults_fired(&self) -> BTreeMap<FaultKind, u64> {
        self.fired.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Starts a recording, given the name of each existing host and whether it is up.
    pub(crate) fn record<'n>(&self, hosts: impl Iterator<Item = (&'n str, bool)>) {
        let recorder = Recorder::new(self.schedule.now(), hosts);
        self.lock(|observers| observers.recorder = Some(recorder));
        self.is_observed.store(true, Ordering::Relaxed);
    }

    /// Starts an export, given the names of the existing hosts.
    pub(crate) fn export<'n>(&self, out: Box<dyn io::Write + Send>, hosts: impl Iterator<Item = &'n str>) {
        let exporter = Exporter::new(out, self.counters.clone(), hosts);
        self.lock(|observers| observers.exporter = Some(exporter));
        self.is_observed.store(true, Ordering::Relaxed);
    }

    /// Ends the export, if any, and returns its writer.
    pub(crate) fn end_export(&self) -> io::Result<Option<(Exported, Box<dyn io::Write + Send>)>> {
        self.lock(|observers| observers.exporter.take()).map(Exporter::finish).transpose()
    }

    /// Whether an export is running, which needs the names of tasks.
    pub(crate) fn is_exporting(&self) -> bool {
        self.is_observed.load(Ordering::Relaxed) && self.lock(|observers| observers.exporter.is_some())
    }

    pub(crate) fn transcribe(&self, last_step: u64) {
        self.lock(|observers| {
            observers.transcriber = Some(Transcriber::default());
            observers.last_transcribed_step = last_step;
        });
        self.is_observed.store(true, Ordering::Relaxed);
    }

    pub(crate) fn take_transcriber(&self) -> Option<Transcriber> {
        self.lock(|observers| observers.transcriber.take())
    }

    /// Wraps a provider so that a running export or transcript can show the plaintext of its records.
    pub(crate) fn watch(&self, mut provider: Arc<dyn Provider>) -> Arc<dyn Provider> {
        self.lock(|observers| {
            if let Some(exporter) = &observers.exporter {
                provider = exporter.sealed().watch(provider);
            }
            if let Some(transcriber) = &observers.transcriber {
                provider = transcriber.sealed.watch(provider);
            }
            provider
        })
    }

    pub(crate) fn report(&self) -> Option<Report> {
        let now = self.now();
        let hash = self.hash();
        self.lock(|observers| observers.recorder.as_ref().map(|recorder| recorder.report(now, hash)))
    }

    fn notify_observers(&self, now: Instant, event: Event<'_>) {
        self.lock(|Observers { recorder, exporter, transcriber, last_transcribed_step }| {
            if let Some(transcriber) = transcriber
                && self.stats().steps <= *last_transcribed_step
            {
                transcriber.handle(now, event);
            }
            if let Some(recorder) = recorder {
                recorder.handle(now, event);
            }
            if let Some(exporter) = exporter {
                exporter.handle(now, event);
            }
        });
    }

    fn lock<T>(&self, f: impl FnOnce(&mut Observers) -> T) -> T {
        f(&mut self.observers.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
