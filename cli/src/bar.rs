//! The progress of a transfer: a bar with rate and time left on a terminal, or an event each second with `--json`.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use indicatif::DecimalBytes;
use serde_json::json;
use tokio::time::Instant;

use crate::{console::WhenFull, escape, output::Output};

const REDRAW: Duration = Duration::from_millis(100);
const JSON_INTERVAL: Duration = Duration::from_secs(1);
/// The time over which the rate is averaged.
const WINDOW: Duration = Duration::from_secs(5);

/// The last line of the terminal. Cheap to clone; dropping the last clone clears it. Never waits for the terminal.
#[derive(Clone)]
pub(crate) struct Bar(Arc<Mutex<State>>);

struct State {
    output: Output,
    label: String,
    /// The figures that were shown under this label, the oldest first.
    samples: VecDeque<(Instant, u64)>,
    is_drawn: bool,
}

impl Bar {
    pub(crate) fn new(output: Output) -> Self {
        Self(Arc::new(Mutex::new(State { output, label: String::new(), samples: VecDeque::new(), is_drawn: false })))
    }

    /// Shows that `done` of `total` bytes are done. Can be called at any rate. A new label begins a new average.
    pub(crate) fn show(&self, label: &str, done: u64, total: u64) {
        let (mut state, now) = (self.lock(), Instant::now());
        let interval = if state.output.is_json() { JSON_INTERVAL } else { REDRAW };
        match state.samples.back() {
            // The first bytes are news, and the wait for them says nothing about the rate.
            Some(&(_, last)) if state.label != label || done < last || (last == 0 && done > 0) => state.samples.clear(),
            Some(&(at, _)) if now < at + interval => return,
            _ => {}
        }
        label.clone_into(&mut state.label);
        let figures = Figures { done, total, rate: rate(&mut state.samples, now, done) };
        state.output.json_only(|| {
            json!({
                "event": "progress", "step": label, "bytes": done, "total": total,
                "bytes_per_second": figures.rate, "seconds_left": figures.seconds_left(),
            })
        });
        if state.output.is_for_people() {
            let line = figures.line(&escape::line(label), state.output.columns());
            state.draw(&line);
        }
    }

    /// Removes the bar until the next [`show`](Self::show). Call it before printing a line.
    pub(crate) fn clear(&self) {
        self.lock().draw("");
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn draw(&mut self, line: &str) {
        if self.is_drawn || !line.is_empty() {
            self.output.console().print_raw(format!("\r{line}\x1b[K"), WhenFull::Drop(|_| String::new()));
        }
        self.is_drawn = !line.is_empty();
    }
}

impl Drop for State {
    fn drop(&mut self) {
        self.draw("");
    }
}

/// Adds a sample, and returns the bytes per second of the last [`WINDOW`].
fn rate(samples: &mut VecDeque<(Instant, u64)>, now: Instant, done: u64) -> Option<u64> {
    samples.push_back((now, done));
    while samples.get(1).is_some_and(|(at, _)| *at + WINDOW <= now) {
        samples.pop_front();
    }
    let (since, before) = *samples.front()?;
    (u128::from(done - before) * 1000).checked_div((now - since).as_millis())?.try_into().ok()
}

struct Figures {
    done: u64,
    total: u64,
    rate: Option<u64>,
}

impl Figures {
    fn seconds_left(&self) -> Option<u64> {
        Some(self.total.saturating_sub(self.done).div_ceil(self.rate.filter(|rate| *rate > 0)?))
    }

    /// Returns a line that leaves room for the echo of Ctrl-C. A narrow terminal loses the bar, then the sizes.
    fn line(&self, label: &str, columns: usize) -> String {
        let share =
            |of: usize| (u128::from(self.done.min(self.total)) * of as u128 / u128::from(self.total.max(1))) as usize;
        let rate = self.rate.map_or(String::new(), |rate| format!("{}/s", DecimalBytes(rate)));
        let left = self.seconds_left().map_or(String::new(), |seconds| format!("{} left", time(seconds)));
        let (percent, pace) = (format!("{:>3}%", share(100)), format!("{rate:>11}  {left:>11}"));
        let figures = format!("{percent} of {}  {pace}", DecimalBytes(self.total));
        let width = columns.saturating_sub(3);
        // Characters outside ASCII take at most as many columns as bytes.
        let mut line = match width.checked_sub(label.len() + 1 + figures.len()) {
            Some(room @ 8..) => {
                format!("{label} [{:-<cells$}] {figures}", "#".repeat(share(room - 3)), cells = room - 3)
            }
            Some(_) => format!("{label} {figures}"),
            None => format!("{percent} {pace}"),
        };
        line.truncate(width);
        line
    }
}

fn time(seconds: u64) -> String {
    match seconds {
        ..60 => format!("{seconds}s"),
        60..3600 => format!("{}m{:02}s", seconds / 60, seconds % 60),
        3600..360_000 => format!("{}h{:02}m", seconds / 3600, seconds / 60 % 60),
        _ => "days".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_fits_every_terminal() {
        let half = Figures { done: 5_000_000_000, total: 10_000_000_000, rate: Some(40_000_000) };
        assert_eq!(half.line("sending", 66), "sending [#####-----]  50% of 10.00 GB   40.00 MB/s   2m05s left");
        assert_eq!(half.line("sending", 40), " 50%  40.00 MB/s   2m05s left");
        for (done, total, rate) in
            [(0, 0, None), (u64::MAX, 1, Some(u64::MAX)), (0, u64::MAX, Some(1)), (1, 2, Some(0))]
        {
            assert!((1..200).all(|columns| Figures { done, total, rate }.line("größe", columns).len() < columns));
        }
    }

    #[test]
    fn the_rate_follows_a_stall() {
        let (samples, start) = (&mut VecDeque::new(), Instant::now());
        let at = |second| rate(samples, start + Duration::from_secs(second), 1000 + 50 * second.min(5));
        assert_eq!((0..=10).filter_map(at).collect::<Vec<_>>(), [50, 50, 50, 50, 50, 40, 30, 20, 10, 0]);
    }
}
