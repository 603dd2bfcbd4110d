//! `septa perf`.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use septa_core::protocol::perf::{Progress, Report};
use serde_json::{Value, json};

use super::Traffic;
use crate::{args::DialArgs, context::Context, error_code, failure::Failure, output::Output, shell};

/// Interval of the progress lines of `--verbose`.
const TICK: Duration = Duration::from_secs(1);

/// Sends `upload` bytes, receives `download` bytes, and prints the throughput, even if the run ends early.
pub(crate) async fn run(
    context: &Context,
    args: DialArgs,
    upload: u64,
    download: u64,
    verbose: bool,
) -> Result<(), Failure> {
    if upload == 0 && download == 0 {
        let command = shell::rerun(&["--upload", "--download"], "--upload 16M --download 16M");
        return Err(Failure::usage("there is nothing to measure").with_hint(format!("give an amount: {command}")));
    }
    let (output, meter) = (context.output, Arc::new(Meter::default()));
    let measured = super::dial(context, &args, Traffic::Data, async |connection| {
        // In a task of its own, because a run that never waits would not let a timer in the same task be polled.
        let ticker = verbose.then(|| AbortOnDrop(tokio::spawn(tick(meter.clone(), output))));
        meter.start();
        let report = connection.perf(upload, download, |progress| meter.set(progress)).await;
        drop(ticker);
        let report = report.map_err(|error| {
            let hint = "check that the peer serves perf; septa listen needs --perf";
            Failure::new(format_args!("perf failed: {error}"), hint).with_code(error_code::of_stream(&error))
        })?;
        let mut result = figures(&report);
        result["ok"] = json!(true);
        result["peer"] = json!(connection.peer_id().to_string());
        let (over, transport) = super::transport_of(&connection);
        result["transport"] = json!(transport);
        output.result(format_args!("{} ({over})", text(&report, upload > 0, download > 0)), result);
        Ok(())
    });
    let outcome = measured.await;
    // The failure is printed after this, on the last line.
    if let (Err(_), Some(report)) = (&outcome, meter.so_far()) {
        let mut result = figures(&report);
        result["event"] = json!("measured so far");
        output.result(text(&report, report.amounts.uploaded > 0, report.amounts.downloaded > 0), result);
    }
    outcome
}

fn text(report: &Report, has_upload: bool, has_download: bool) -> String {
    let line = |verb, bytes, time: Duration| {
        format!("{verb} {bytes} bytes in {:.3} s: {:.1} MB/s", time.as_secs_f64(), rate(bytes, time))
    };
    let lines = [
        has_upload.then(|| line("sent", report.amounts.uploaded, report.upload_time)),
        has_download.then(|| line("received", report.amounts.downloaded, report.download_time)),
    ];
    lines.into_iter().flatten().collect::<Vec<_>>().join("\n")
}

fn figures(report: &Report) -> Value {
    let Report { amounts, upload_time, download_time, .. } = report;
    json!({
        "upload_bytes": amounts.uploaded,
        "upload_seconds": upload_time.as_secs_f64(),
        "upload_MBps": rate(amounts.uploaded, *upload_time),
        "download_bytes": amounts.downloaded,
        "download_seconds": download_time.as_secs_f64(),
        "download_MBps": rate(amounts.downloaded, *download_time),
    })
}

/// Prints the traffic of each second.
async fn tick(meter: Arc<Meter>, output: Output) {
    let mut ticks = tokio::time::interval(TICK);
    // The first tick completes immediately.
    ticks.tick().await;
    let mut last = Progress::default();
    for second in 1..=u64::MAX {
        ticks.tick().await;
        let now = meter.progress();
        let moved = now.uploaded - last.uploaded + (now.downloaded - last.downloaded);
        let rate = rate(moved, TICK);
        output.print(
            format_args!("{second} s: {rate:.1} MB/s; {} bytes sent, {} received", now.uploaded, now.downloaded),
            json!({
                "event": "progress",
                "seconds": second,
                "uploaded": now.uploaded,
                "downloaded": now.downloaded,
                "MBps": rate,
            }),
        );
        last = now;
    }
}

/// Millions of bytes per second.
fn rate(bytes: u64, time: Duration) -> f64 {
    bytes as f64 / time.as_secs_f64().max(1e-9) / 1e6
}

/// The progress of a run and the time it took, readable during the run.
#[derive(Default)]
struct Meter(Mutex<Reading>);

#[derive(Clone, Copy, Default)]
struct Reading {
    progress: Progress,
    start: Option<Instant>,
    /// When the first byte came back, which means that the upload was complete.
    turned: Option<Instant>,
}

#[allow(clippy::disallowed_methods, reason = "the binary measures with the real clock")]
impl Meter {
    fn start(&self) {
        self.with(|reading| reading.start = Some(Instant::now()));
    }

    fn set(&self, progress: Progress) {
        self.with(|reading| {
            reading.progress = progress;
            if progress.downloaded > 0 && reading.turned.is_none() {
                reading.turned = Some(Instant::now());
            }
        });
    }

    fn progress(&self) -> Progress {
        self.with(|reading| reading.progress)
    }

    /// `None` if nothing was transferred.
    fn so_far(&self) -> Option<Report> {
        let Reading { progress: amounts, start, turned } = self.with(|reading| *reading);
        let (start, now) = (start.filter(|_| amounts != Progress::default())?, Instant::now());
        let turned = turned.unwrap_or(now);
        Some(Report { amounts, upload_time: turned - start, download_time: now - turned })
    }

    fn with<T>(&self, look: impl FnOnce(&mut Reading) -> T) -> T {
        look(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

struct AbortOnDrop(tokio::task::JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}
