//! Counters, gauges and histograms as plain data.
//!
//! Each part of Septa counts for itself, and adds its numbers to a [`Metrics`] when asked. Get them from
//! [`Host::metrics`](crate::Host::metrics), or from `metrics` of an async node. Your own machine adds its numbers in
//! [`Protocol::collect_metrics`](crate::machine::Protocol::collect_metrics).

mod histogram;
#[cfg(test)]
mod tests;
mod text;

use alloc::{borrow::ToOwned, collections::BTreeMap, string::String, vec::Vec};
use core::{fmt, time::Duration};

pub use histogram::Histogram;

use crate::{Instant, entry_point::EntryPoint};

/// The numbers of a node at one moment. Displays in the text format of Prometheus, without the histograms that are
/// still empty.
///
/// ```
/// use septa_core::metrics::{Metrics, Value};
///
/// let mut metrics = Metrics::default();
/// metrics.add("chat_lines_total", "Lines that were typed.", &[("room", "lobby")], 3_u64);
/// assert_eq!(metrics.get("chat_lines_total", &[]), Some(Value::Count(3)));
/// assert!(metrics.to_string().ends_with("chat_lines_total{room=\"lobby\"} 3\n"));
/// ```
#[derive(Clone)]
pub struct Metrics {
    families: BTreeMap<&'static str, Family>,
    /// Every machine can add to metrics, even in a program that never creates any.
    add: EntryPoint<Add>,
}

type Add = fn(&mut Metrics, &'static str, &'static str, &[(&'static str, &str)], Value);

impl Default for Metrics {
    fn default() -> Self {
        Self { families: BTreeMap::new(), add: EntryPoint(Self::add_value) }
    }
}

impl PartialEq for Metrics {
    fn eq(&self, other: &Self) -> bool {
        self.families == other.families
    }
}

impl Eq for Metrics {}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Metrics").field(&self.families).finish()
    }
}

/// The samples that share a name.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Family {
    /// The name. It ends in `_total` for a counter.
    pub name: &'static str,
    /// A sentence that describes it.
    pub help: &'static str,
    /// The value for each list of labels.
    pub samples: BTreeMap<Vec<(&'static str, String)>, Value>,
}

/// The value of a sample.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Value {
    /// A number of things or bytes; 0 or 1 for a flag.
    Count(u64),
    /// A time, which is exported in seconds.
    Time(Duration),
    /// A distribution of times.
    Histogram(Histogram),
}

impl Metrics {
    /// Adds `value` to the sample with this name and these labels.
    ///
    /// A name that ends in `_total` is a counter, and must never decrease. Never let a peer choose a label's value:
    /// each value is a time series that the monitoring has to store.
    pub fn add(
        &mut self,
        name: &'static str,
        help: &'static str,
        labels: &[(&'static str, &str)],
        value: impl Into<Value>,
    ) {
        (self.add.0)(self, name, help, labels, value.into());
    }

    fn add_value(&mut self, name: &'static str, help: &'static str, labels: &[(&'static str, &str)], value: Value) {
        let family = self.families.entry(name).or_insert(Family { name, help, samples: BTreeMap::new() });
        let labels = labels.iter().map(|(key, value)| (*key, (*value).to_owned())).collect();
        family.samples.entry(labels).and_modify(|sum| *sum = sum.plus(&value)).or_insert(value);
    }

    /// Returns the sum of the samples with this name that have all of `labels`. `None` if there is none.
    pub fn get(&self, name: &str, labels: &[(&str, &str)]) -> Option<Value> {
        let has = |own: &[(&str, String)], wanted: &(&str, &str)| own.iter().any(|it| (it.0, &*it.1) == *wanted);
        let samples =
            self.families.get(name)?.samples.iter().filter(|(own, _)| labels.iter().all(|label| has(own, label)));
        samples.map(|(_, value)| value.clone()).reduce(|sum, value| sum.plus(&value))
    }

    /// Iterates over the families, in the order of their names.
    pub fn families(&self) -> impl Iterator<Item = &Family> {
        self.families.values()
    }
}

impl Value {
    /// Values of different kinds have no sum, so the first stays.
    fn plus(&self, other: &Self) -> Self {
        match (self, other) {
            (Self::Count(one), Self::Count(other)) => Self::Count(one.saturating_add(*other)),
            (Self::Time(one), Self::Time(other)) => Self::Time(one.saturating_add(*other)),
            (Self::Histogram(one), Self::Histogram(other)) => Self::Histogram(one.plus(other)),
            _ => self.clone(),
        }
    }
}

impl From<u64> for Value {
    fn from(count: u64) -> Self {
        Self::Count(count)
    }
}

impl From<usize> for Value {
    fn from(count: usize) -> Self {
        Self::Count(u64::try_from(count).unwrap_or(u64::MAX))
    }
}

impl From<bool> for Value {
    fn from(flag: bool) -> Self {
        Self::Count(flag.into())
    }
}

impl From<Duration> for Value {
    fn from(time: Duration) -> Self {
        Self::Time(time)
    }
}

impl From<&Histogram> for Value {
    fn from(histogram: &Histogram) -> Self {
        Self::Histogram(histogram.clone())
    }
}

/// Counts by the value of one label. Bounded, because the values are constants. For Septa's crates.
#[derive(Clone, Default, Debug)]
pub struct Tally(Vec<(&'static str, u64)>);

impl Tally {
    /// Counts one occurrence.
    #[inline]
    pub fn count(&mut self, key: &'static str) {
        match self.0.iter_mut().find(|(known, _)| *known == key) {
            Some((_, count)) => *count = count.saturating_add(1),
            None => self.0.push((key, 1)),
        }
    }

    /// Returns the counts, and a zero for each of `usual`. Prometheus misses the first rise of a series that is new.
    pub fn with(&self, usual: &'static [&'static str]) -> impl Iterator<Item = (&'static str, u64)> {
        usual.iter().map(|key| (*key, 0)).chain(self.0.iter().copied())
    }
}

/// Sums up the time for which a condition holds. For Septa's crates.
#[derive(Clone, Copy, Default, Debug)]
pub struct Stopwatch {
    past: Duration,
    since: Option<Instant>,
}

impl Stopwatch {
    /// Records whether the condition holds from `now` on.
    pub fn set(&mut self, now: Instant, is_running: bool) {
        *self = Self { past: self.total(now), since: is_running.then(|| self.since.map_or(now, |it| it.max(now))) };
    }

    /// The time up to `now`.
    pub fn total(&self, now: Instant) -> Duration {
        self.past.saturating_add(now.saturating_duration_since(self.since.unwrap_or(now)))
    }
}
