//! The sequence numbers that each author has used. Stops replays after the ids of its messages are forgotten.
//!
//! Time is cut into epochs of half the time for which an id is remembered. A number joins the window two epochs after
//! it was seen. So no replay falls between the two tables, and messages can overtake each other by a whole epoch.

use septa_core::Instant;

use super::recent::Recent;
use crate::gossip::Config;

/// An author whose numbers lie further apart draws them at random. As nanoseconds, this is over two years.
const MAX_SPAN: u64 = 1 << 56;

/// The lowest and the highest number.
type Span = (u64, u64);

#[derive(Clone, Copy)]
struct Window {
    /// The numbers up to the end of `epoch`.
    all: Span,
    /// The numbers up to the end of the two epochs before, the later one first.
    earlier: [Option<Span>; 2],
    epoch: u64,
}

pub(crate) struct Replays {
    /// By the hash of the author.
    windows: Recent<u64, Window>,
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

    pub(crate) fn is_replay(&self, now: Instant, author: u64, seqno: u64) -> bool {
        let Window { all: (lowest, highest), earlier: [_, settled], .. } = self.window(now, author, seqno);
        highest.abs_diff(lowest) < MAX_SPAN && settled.is_some_and(|(low, high)| (low..=high).contains(&seqno))
    }

    /// Notes the number of a message whose signature holds.
    pub(crate) fn record(&mut self, now: Instant, author: u64, seqno: u64) {
        let mut window = self.window(now, author, seqno);
        window.all = (window.all.0.min(seqno), window.all.1.max(seqno));
        self.windows.insert(author, window);
    }

    /// Returns the author's window as of `now`, or a new one that begins with `seqno`.
    fn window(&self, now: Instant, author: u64, seqno: u64) -> Window {
        let epoch = now.as_nanos().checked_div(self.epoch_nanos).unwrap_or(0);
        let Some(window) = self.windows.get(&author) else {
            return Window { all: (seqno, seqno), earlier: [None; 2], epoch };
        };
        let earlier = match epoch.saturating_sub(window.epoch) {
            0 => window.earlier,
            1 => [Some(window.all), window.earlier[0]],
            _ => [Some(window.all); 2],
        };
        Window { earlier, epoch, ..*window }
    }
}
