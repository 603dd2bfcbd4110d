//! The progress of a scenario, on standard error.

use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};

use crate::{
    console::{STDERR, WhenFull},
    output::{Output, dropped},
};

/// Minimum time between two lines about one scenario.
const INTERVAL: Duration = Duration::from_secs(10);

/// A bar on a terminal, and lines elsewhere. JSON needs neither, because it has an object for each seed.
pub(super) struct Progress {
    bar: ProgressBar,
    /// When the last line was printed, if lines are.
    printed: Option<Instant>,
}

impl Progress {
    pub(super) fn start(name: &str, seeds: u64, output: Output) -> Self {
        let bar = if output.is_json() { ProgressBar::hidden() } else { ProgressBar::new(seeds) };
        if let Ok(style) = ProgressStyle::with_template("{prefix:20} [{bar:40}] {pos}/{len} seeds, {eta} left") {
            bar.set_style(style.progress_chars("=> "));
        }
        let mut progress = Self { bar: bar.with_prefix(name.to_owned()), printed: None };
        if progress.bar.is_hidden() && !output.is_json() {
            progress.print();
        }
        progress
    }

    /// Counts a seed that has ended.
    pub(super) fn advance(&mut self) {
        self.bar.inc(1);
        if self.printed.is_some_and(|at| at.elapsed() >= INTERVAL) {
            self.print();
        }
    }

    pub(super) fn clear(self) {
        self.bar.finish_and_clear();
    }

    fn print(&mut self) {
        let (name, done, seeds) = (self.bar.prefix(), self.bar.position(), self.bar.length().unwrap_or_default());
        STDERR.print(format!("{name}: {done}/{seeds} seeds"), WhenFull::Drop(dropped));
        self.printed = Some(Instant::now());
    }
}
