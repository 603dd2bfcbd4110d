//! The sequence numbers that each author has used. Stops replays after the ids of its messages are forgotten.
//!
//! An author counts up from a new start after each restart, so its window consists of a few *runs*. Numbers between
//! them stay free: its clock may have been set back, or it may draw its numbers at random.
//!
//! Time is cut into epochs of half the time for which an id is remembered. A number joins the window two epochs after
//! it was seen. So no replay falls between the two tables, and messages can overtake each other by a whole epoch.

use alloc::vec::Vec;

use septa_core::Instant;

use super::recent::Recent;
use crate::gossip::Config;

/// A number further from every run begins a new one. As nanoseconds, this is less than any restart takes.
const MAX_GAP: u64 = 1 << 20;
/// Maximum number of runs of an author. The lowest is dropped, so replaying older runs cannot push out the latest.
const MAX_RUNS: usize = 4;

/// The lowest and the highest number.
type Span = (u64, u64);

struct Run {
    /// The numbers up to the end of `epoch`.
    all: Span,
    /// The numbers up to the end of the two epochs before, the later one first.
    earlier: [Option<Span>; 2],
    epoch: u64,
}

impl Run {
    fn before(&self, epoch: u64) -> [Option<Span>; 2] {
        match epoch.saturating_sub(self.epoch) {
            0 => self.earlier,
            1 => [Some(self.all), self.earlier[0]],
            _ => [Some(self.all); 2],
        }
    }

    fn is_near(&self, seqno: u64) -> bool {
        (self.all.0.saturating_sub(MAX_GAP)..=self.all.1.saturating_add(MAX_GAP)).contains(&seqno)
    }
}

pub(crate) struct Replays {
    /// By the hash of the author, the highest run first.
    windows: Recent<u64, Vec<Run>>,
    epoch_nanos: u64,
}

impl Replays {
    pub(crate) fn new(config: &Config) -> Self {
        let epoch_nanos = u64::try_from(config.seen_time.as_nanos() / 2).unwrap_or(u64::MAX);
        Self { windows: Recent::new(config.max_authors), epoch_nanos }
    }

    pub(crate) fn len(&self) -> usize {
        self.windows.len()
    }

    fn epoch(&self, now: Instant) -> u64 {
        now.as_nanos().checked_div(self.epoch_nanos).unwrap_or(0)
    }

    pub(crate) fn knows(&self, author: u64) -> bool {
        self.windows.get(&author).is_some()
    }

    pub(crate) fn is_replay(&self, now: Instant, author: u64, seqno: u64) -> bool {
        let runs = self.windows.get(&author).into_iter().flatten();
        runs.filter_map(|run| run.before(self.epoch(now))[1]).any(|(low, high)| (low..=high).contains(&seqno))
    }

    /// Notes the number of a message whose signature holds.
    pub(crate) fn record(&mut self, now: Instant, author: u64, seqno: u64) {
        let epoch = self.epoch(now);
        let runs = self.windows.touch(author);
        if let Some(run) = runs.iter_mut().find(|run| run.is_near(seqno)) {
            *run = Run { all: (run.all.0.min(seqno), run.all.1.max(seqno)), earlier: run.before(epoch), epoch };
        } else {
            runs.truncate(MAX_RUNS - 1);
            runs.reserve_exact(1);
            let index = runs.partition_point(|run| run.all.0 > seqno);
            runs.insert(index, Run { all: (seqno, seqno), earlier: [None; 2], epoch });
        }
    }
}
