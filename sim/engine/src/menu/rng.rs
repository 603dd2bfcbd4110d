//! The distributions from which a plan is drawn.

use std::time::Duration;

use septa_core::{Seed, SeedStream};

use crate::{Cut, LinkOptions, plan::Points};

/// The bandwidth of the slowest link, in bytes per second.
const LEAST_BANDWIDTH: u64 = 100_000;
/// Points are divided into at most this many shares.
const MAX_SHARES: u64 = 15;

/// Draws the parts of a plan.
pub(super) struct PlanRng(SeedStream);

impl PlanRng {
    pub(super) fn new(seed: u64) -> Self {
        Self::for_part(seed, "plan")
    }

    pub(super) fn for_part(seed: u64, part: &str) -> Self {
        let mut bytes = [1; 32];
        bytes[..8].copy_from_slice(&seed.to_be_bytes());
        Self(Seed::from_bytes(bytes).child(part).public_stream())
    }

    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.0.next_u64() % bound.max(1)
    }

    pub(super) fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    pub(super) fn choose<'i, T>(&mut self, items: &'i [T]) -> Option<&'i T> {
        let index = self.below(items.len() as u64);
        items.get(usize::try_from(index).unwrap_or(0))
    }

    /// Draws from 1 to `most`, with each power of two equally likely.
    pub(super) fn size(&mut self, most: u64) -> u64 {
        let powers = u64::from(most.max(1).ilog2()) + 1;
        let power = 1 << self.below(powers);
        (power + self.below(power)).min(most.max(1))
    }

    pub(super) fn duration_below(&mut self, bound: Duration) -> Duration {
        Duration::from_micros(self.below(u64::try_from(bound.as_micros()).unwrap_or(u64::MAX)))
    }

    /// Draws from 1 to `most`. A third are [sizes](Self::size), which are usually tiny, and the others are uniform.
    pub(super) fn amount(&mut self, most: u64) -> u64 {
        if self.one_in(3) { self.size(most) } else { 1 + self.below(most) }
    }

    /// Draws an [amount](Self::amount) of milliseconds.
    pub(super) fn length(&mut self, most: Duration) -> Duration {
        Duration::from_millis(self.amount(millis(most)))
    }

    /// Draws a [size](Self::size) in milliseconds.
    pub(super) fn short_length(&mut self, most: Duration) -> Duration {
        Duration::from_millis(self.size(millis(most)))
    }

    /// Draws a share of all points. In a small share, a rare point is seldom hidden by a frequent one.
    pub(super) fn points(&mut self) -> Points {
        let shares = self.size(MAX_SHARES);
        Points::share(self.below(shares), shares)
    }

    /// Draws a link. One in four is perfect, and the others have a random subset of impairments.
    pub(super) fn link(&mut self) -> LinkOptions {
        let mut link = LinkOptions::default();
        if self.one_in(4) {
            return link;
        }
        if self.one_in(2) {
            link.capacity = usize::try_from(self.size(1 << 18)).unwrap_or(1).max(64);
        }
        if !self.one_in(3) {
            link.latency = self.length(Duration::from_millis(200));
        }
        if self.one_in(2) {
            link.jitter = self.short_length(Duration::from_millis(50));
        }
        if self.one_in(4) {
            link.bandwidth = Some(self.size(1 << 24).max(LEAST_BANDWIDTH));
        }
        // A direction carries one capacity per latency and jitter, and recovery needs a minimum throughput.
        let needed = (link.latency + link.jitter).as_micros() * u128::from(LEAST_BANDWIDTH) / 1_000_000;
        link.capacity = link.capacity.max(usize::try_from(needed).unwrap_or(usize::MAX));
        link.read_cut = self.cut();
        link.write_cut = self.cut();
        link
    }

    fn cut(&mut self) -> Cut {
        let size = usize::try_from(self.size(1 << 14)).unwrap_or(1);
        match self.below(4) {
            0 => Cut::Fixed(size),
            1 => Cut::Random(size),
            _ => Cut::Whole,
        }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
