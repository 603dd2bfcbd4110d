//! The random choices of an application.

use std::time::Duration;

use septa_core::{SeedStream, channel::ChannelOptions};

use super::kind::Kind;
use crate::suite::setup::{draw, draw_length};

/// What an application does after a burst of messages.
#[derive(Debug)]
pub(super) enum Action {
    Continue,
    Flush,
    Disconnect { away: Duration },
    Close,
    Shutdown { deadline: Duration },
}

/// The choices that last from the boot of a host to its crash.
pub(super) struct Habits {
    rng: SeedStream,
    pub(super) options: ChannelOptions,
    pub(super) is_at_least_once: bool,
    /// It neither closes its channel nor shuts down, so its peers have no reason to lose a message.
    is_steady: bool,
    /// The time that the application takes for each message.
    work: Duration,
}

impl Habits {
    pub(super) fn new(mut rng: SeedStream) -> Self {
        let mut options = ChannelOptions::default();
        if draw(&mut rng, 3) == 0 {
            options.config.max_received_messages = 1 + draw(&mut rng, 8) as usize;
        }
        if draw(&mut rng, 6) == 0 {
            options.keep = Duration::from_secs(10);
        }
        Self {
            options,
            is_at_least_once: draw(&mut rng, 3) == 0,
            is_steady: draw(&mut rng, 2) == 0,
            work: Duration::from_millis([0, 2, 50, 300][draw(&mut rng, 4) as usize]),
            rng,
        }
    }

    pub(super) fn scheduler(&mut self) -> Kind {
        Kind::ALL[self.index(Kind::ALL.len())]
    }

    pub(super) fn index(&mut self, len: usize) -> usize {
        draw(&mut self.rng, len as u64) as usize
    }

    /// Draws the time between two actions.
    pub(super) fn pause(&mut self) -> Duration {
        Duration::from_millis(draw_length(&mut self.rng, 30_000))
    }

    /// Draws the time between two reads. A reader that needs any sometimes stalls.
    pub(super) fn work(&mut self) -> Duration {
        if !self.work.is_zero() && draw(&mut self.rng, 40) == 0 { self.pause() } else { self.work }
    }

    /// Draws the number of messages of a burst, and their length.
    pub(super) fn burst(&mut self, max_bytes: u64) -> (u64, usize) {
        let count = 1 + draw_length(&mut self.rng, 40);
        let bytes = if draw(&mut self.rng, 100) == 0 { max_bytes } else { draw_length(&mut self.rng, max_bytes / 32) };
        (count, (bytes / count) as usize)
    }

    pub(super) fn action(&mut self) -> Action {
        match draw(&mut self.rng, 16) {
            0 if !self.is_steady => Action::Close,
            1 if !self.is_steady => Action::Shutdown { deadline: self.pause() / 8 },
            2 if !self.is_steady => Action::Shutdown { deadline: Duration::from_secs(60) },
            3 => Action::Disconnect { away: self.pause() },
            4..8 => Action::Flush,
            _ => Action::Continue,
        }
    }
}
