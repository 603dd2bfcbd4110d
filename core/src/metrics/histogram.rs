//! A distribution of times in fixed buckets.

use alloc::boxed::Box;
use core::time::Duration;

/// The upper bounds of all buckets but the last: from a round trip on loopback to the longest default timeouts.
const BOUNDS: [Duration; 17] = {
    const fn us(micros: u64) -> Duration {
        Duration::from_micros(micros)
    }
    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }
    [
        us(100),
        us(250),
        us(500),
        ms(1),
        us(2500),
        ms(5),
        ms(10),
        ms(25),
        ms(50),
        ms(100),
        ms(250),
        ms(500),
        ms(1000),
        ms(2500),
        ms(5000),
        ms(10_000),
        ms(30_000),
    ]
};

/// Counts times in buckets from 100 µs to 30 s. Allocates with its first observation.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Histogram(Option<Box<Counts>>);

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
struct Counts {
    buckets: [u64; BOUNDS.len() + 1],
    sum: Duration,
}

impl Histogram {
    /// Counts a time.
    #[inline]
    pub fn observe(&mut self, time: Duration) {
        let counts = self.0.get_or_insert_default();
        let index = BOUNDS.iter().take_while(|bound| **bound < time).count();
        if let Some(count) = counts.buckets.get_mut(index) {
            *count = count.saturating_add(1);
        }
        counts.sum = counts.sum.saturating_add(time);
    }

    /// The number of observations.
    pub fn count(&self) -> u64 {
        self.buckets().fold(0, |sum, (_, count)| sum.saturating_add(count))
    }

    /// The sum of all observations.
    pub fn sum(&self) -> Duration {
        self.counts().sum
    }

    /// Each bucket's inclusive upper bound, with the observations above the previous bound. The last has no bound.
    pub fn buckets(&self) -> impl Iterator<Item = (Option<Duration>, u64)> + use<> {
        BOUNDS.into_iter().map(Some).chain([None]).zip(self.counts().buckets)
    }

    pub(super) fn plus(&self, other: &Self) -> Self {
        let Some(other) = &other.0 else { return self.clone() };
        let mut counts = self.counts();
        for (count, more) in counts.buckets.iter_mut().zip(other.buckets) {
            *count = count.saturating_add(more);
        }
        Self(Some(Box::new(Counts { sum: counts.sum.saturating_add(other.sum), ..counts })))
    }

    fn counts(&self) -> Counts {
        self.0.as_deref().copied().unwrap_or_default()
    }
}
