//! Observes a simulation without changing it: its hash, a recording, a transcript and an export.

use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use septa_core::crypto::Provider;

use super::Simulation;
use crate::{
    export::Exported,
    report::{Report, transcript::Transcript},
    trace::TraceHash,
};

impl Simulation {
    /// Returns a hash of all polls and transfers so far, in order. Equal seeds give equal hashes.
    pub fn trace(&self) -> TraceHash {
        self.world.sink.hash()
    }

    /// Starts collecting events in memory for [`recording`](Self::recording). This does not change the run.
    ///
    /// It keeps the first 20,000 hosts with the last 1,000 lives of each, the last 20,000 connections, the last 20,000
    /// notes and the last 1,000 faults. Omitted entries are counted. Notes are silently cut after 1,000 characters.
    pub fn record(&self) {
        self.world.record();
    }

    /// Returns the events since [`record`](Self::record) in true time, or `None` if it was not called.
    ///
    /// The caller fills in the scenario, seed, plan, command and failure.
    pub fn recording(&self) -> Option<Report> {
        self.world.sink.report()
    }

    /// Sets how the explanation of a failure shows the messages of the application.
    ///
    /// `describe` receives the protocol and the bytes of a message of up to 32 KiB, without its length prefix. If it
    /// returns `None` or panics, the message is shown as text, JSON, CBOR or hexadecimal. It is called after the run.
    pub fn describe_messages(&self, describe: impl Fn(&str, &[u8]) -> Option<String> + Send + Sync + 'static) {
        self.lock(|state| state.describe_message = Arc::new(describe));
    }

    /// Starts collecting the last messages and log lines. Hosts must not have obtained their providers yet.
    pub(crate) fn transcribe(&self, last_step: u64) {
        self.world.sink.transcribe(last_step);
    }

    /// Returns an empty transcript unless [`transcribe`](Self::transcribe) was called.
    pub(crate) fn take_transcript(&self) -> Transcript {
        let Some(transcriber) = self.world.sink.take_transcriber() else { return Transcript::default() };
        let describe = self.lock(|state| state.describe_message.clone());
        // A mistake in the formatter must not hide the failure that it helps to explain.
        transcriber
            .finish(self.now(), &|protocol, bytes| catch_unwind(AssertUnwindSafe(|| describe(protocol, bytes))).ok()?)
    }

    /// Starts writing every event to `out` as a line of text, including polls and decoded traffic.
    ///
    /// This does not change the run. Lines are written one by one, so `out` should be buffered.
    ///
    /// ```text
    ///      0.020000000s       41  alice         connection 1 > yamux data SYN stream 3 length 20 "\x13/multistream/1.0.0\n"
    /// ```
    ///
    /// Each line begins with the true time and the step. Encrypted data is decoded if its provider was obtained after
    /// this call, from a host or from [`readable`](Self::readable). The first 128 bytes of each Yamux frame are shown.
    /// After 1 GiB, further lines are only counted.
    pub fn export(&self, out: impl io::Write + Send + 'static) {
        self.world.export(Box::new(out));
    }

    /// Ends the export, if there is one, and flushes and drops its writer.
    ///
    /// # Errors
    /// A write failed. Nothing was written after it.
    pub fn end_export(&self) -> io::Result<Exported> {
        Ok(self.take_export()?.map(|(exported, _)| exported).unwrap_or_default())
    }

    pub(crate) fn take_export(&self) -> io::Result<Option<(Exported, Box<dyn io::Write + Send>)>> {
        self.world.sink.end_export()
    }

    /// Wraps a provider so that a running export can show the plaintext of its records.
    ///
    /// The providers that [hosts return](septa_driver::Runtime::provider) are already wrapped.
    pub fn readable(&self, provider: Arc<dyn Provider>) -> Arc<dyn Provider> {
        self.world.sink.watch(provider)
    }
}
