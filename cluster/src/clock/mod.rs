//! The hybrid clock that orders writes.
//!
//! Stamps are bounded where they are made: an instance whose wall clock disagrees with its peers refuses its own
//! writes. A stamp that exists is always accepted. One that was held back until its time had come would overrule the
//! writes made in between.
//!
//! An instance that is alone has no peer to compare with, so it can make stamps that are far ahead. A clock that sees
//! such a stamp runs on from there, so later writes still win and keep their order. A stamp is therefore not a date:
//! never derive an expiry from it.

#[cfg(test)]
mod tests;

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

use septa_core::{Instant, machine::Peer};

/// The largest difference at which two wall clocks agree.
pub const MAX_SKEW: Duration = Duration::from_secs(60);

/// Wall clocks are capped at the year 2262, so that an absurd one leaves room for later stamps.
const MAX_WALL: u64 = u64::MAX / 2;

/// A clock that is ahead of its wall clock runs slower by one part in this many. That is more than oscillators drift,
/// so the lead shrinks, even though all instances follow the fastest.
const SLOWDOWN: u64 = 1024;

/// The version of a write. Of two writes, the one with the greater stamp wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
#[doc(alias("timestamp", "hybrid logical clock"))]
pub struct Stamp {
    time: u64,
    writer: u64,
}

impl Stamp {
    /// Less than every stamp that a clock makes.
    pub const ZERO: Self = Self::new(0, 0);

    /// Creates a stamp from a time in nanoseconds and the writer's number, which breaks ties.
    pub const fn new(time: u64, writer: u64) -> Self {
        Self { time, writer }
    }

    /// Returns the wire form.
    pub const fn to_bytes(self) -> [u8; 16] {
        ((self.time as u128) << 64 | self.writer as u128).to_be_bytes()
    }

    /// Reads the wire form.
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        let both = u128::from_be_bytes(bytes);
        Self::new((both >> 64) as u64, both as u64)
    }
}

/// This instance refuses writes, because no majority of clocks is within [`MAX_SKEW`] of its wall clock.
///
/// Its own clock counts. If two instances disagree and there is no third, both refuse: either could be wrong.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "this host's clock is {} s {} that of {disagreeing} of its {peers} peers, so writes are refused; {}",
    .offset.as_secs(),
    if *.is_ahead { "ahead of" } else { "behind" },
    self.advice()
)]
#[non_exhaustive]
pub struct ClockSkew {
    /// The distance to the median of the clocks that disagree.
    pub offset: Duration,
    /// Whether this host's clock shows the later time.
    pub is_ahead: bool,
    /// The number of peers whose clocks disagree.
    pub disagreeing: usize,
    /// The number of peers whose clocks are known.
    pub peers: usize,
}

septa_core::error_hints!(ClockSkew {
    _ => "check the hosts' time synchronization (NTP)",
});

/// The times that an instance tells its peers, in nanoseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Reading {
    pub(crate) wall: u64,
    /// At least the time of every stamp that the sender has made or seen.
    pub(crate) hybrid: u64,
}

/// The time that a clock showed at an instant, in nanoseconds.
#[derive(Clone, Copy, Debug)]
struct Sample {
    time: u64,
    at: Instant,
}

impl Sample {
    fn of_wall(at: Instant, unix_time: Duration) -> Self {
        Self { time: u64::try_from(unix_time.as_nanos()).unwrap_or(MAX_WALL).min(MAX_WALL), at }
    }

    fn elapsed(self, now: Instant) -> u64 {
        now.as_nanos().saturating_sub(self.at.as_nanos())
    }

    fn time_at(self, now: Instant) -> u64 {
        self.time.saturating_add(self.elapsed(now))
    }
}

/// Makes stamps that follow the wall clock and exceed every stamp made or observed before.
#[derive(Debug)]
pub(crate) struct Clock {
    writer: u64,
    wall: Sample,
    hybrid: Sample,
    /// The wall clock of each linked peer. Samples run on the monotonic clock, so a step of `wall` shows at once.
    peers: BTreeMap<Peer, Sample>,
    skew: Option<ClockSkew>,
    is_skew_reported: bool,
}

impl Clock {
    /// Creates a clock. `writer` must be random, so that no two processes make the same stamp.
    pub(crate) fn new(writer: u64, now: Instant, unix_time: Duration) -> Self {
        Self {
            writer,
            wall: Sample::of_wall(now, unix_time),
            hybrid: Sample { time: 0, at: now },
            peers: BTreeMap::new(),
            skew: None,
            is_skew_reported: false,
        }
    }

    /// Takes a new reading of the wall clock. Between readings, it advances with `now`.
    pub(crate) fn set_wall(&mut self, now: Instant, unix_time: Duration) {
        self.wall = Sample::of_wall(now, unix_time);
        self.compare(now);
    }

    /// Returns the stamp for a write of this instance.
    ///
    /// # Errors
    /// The wall clock disagrees with the peers. Nothing has changed.
    pub(crate) fn stamp(&mut self, now: Instant) -> Result<Stamp, ClockSkew> {
        match self.skew {
            Some(skew) => Err(skew),
            None => Ok(self.tick(now)),
        }
    }

    /// Returns a stamp for work on behalf of a peer. Ignores the wall clock while that disagrees with the peers.
    pub(crate) fn tick(&mut self, now: Instant) -> Stamp {
        let wall = if self.skew.is_none() { self.wall.time_at(now) } else { 0 };
        self.follow(now, wall.max(self.hybrid_at(now).saturating_add(1)));
        Stamp::new(self.hybrid_at(now), self.writer)
    }

    /// Makes all later stamps greater than `stamp`.
    pub(crate) fn observe(&mut self, now: Instant, stamp: Stamp) {
        self.follow(now, stamp.time);
    }

    /// The reason why writes are refused, if they are.
    pub(crate) fn skew(&self) -> Option<ClockSkew> {
        self.skew
    }

    /// Returns `Err` once when writes begin to be refused, and `Ok` once when that ends.
    pub(crate) fn poll_change(&mut self) -> Option<Result<(), ClockSkew>> {
        let was_skewed = core::mem::replace(&mut self.is_skew_reported, self.skew.is_some());
        (was_skewed != self.skew.is_some()).then(|| self.skew.map_or(Ok(()), Err))
    }

    pub(crate) fn reading(&self, now: Instant) -> Reading {
        Reading { wall: self.wall.time_at(now), hybrid: self.hybrid_at(now) }
    }

    pub(crate) fn handle_reading(&mut self, now: Instant, peer: Peer, reading: Reading) {
        self.peers.insert(peer, Sample { time: reading.wall, at: now });
        self.compare(now);
        self.follow(now, reading.hybrid);
        let wall = self.wall.time_at(now);
        // Otherwise a write here would lose to an earlier, unseen write of a peer that is a few seconds ahead.
        if self.skew.is_none() && distance(wall, reading.wall) <= MAX_SKEW {
            self.follow(now, wall.max(reading.wall));
        }
    }

    pub(crate) fn handle_gone(&mut self, now: Instant, peer: Peer) {
        self.peers.remove(&peer);
        self.compare(now);
    }

    fn hybrid_at(&self, now: Instant) -> u64 {
        let elapsed = self.hybrid.elapsed(now);
        self.hybrid.time.saturating_add(elapsed.saturating_sub(elapsed / SLOWDOWN))
    }

    fn follow(&mut self, now: Instant, time: u64) {
        // Callers on several threads can pass an older `now`. The time since then must not count twice.
        self.hybrid = Sample { time: time.max(self.hybrid_at(now)), at: now.max(self.hybrid.at) };
    }

    fn compare(&mut self, now: Instant) {
        let wall = self.wall.time_at(now);
        let peers = self.peers.len();
        let times = self.peers.values().map(|sample| sample.time_at(now));
        let mut far: Vec<u64> = times.filter(|&time| distance(wall, time) > MAX_SKEW).collect();
        far.sort_unstable();

        let is_outvoted = far.len() > peers / 2;
        self.skew = far.get(far.len() / 2).filter(|_| is_outvoted).map(|&median| ClockSkew {
            offset: distance(wall, median),
            is_ahead: wall > median,
            disagreeing: far.len(),
            peers,
        });
    }
}

fn distance(one: u64, other: u64) -> Duration {
    Duration::from_nanos(one.abs_diff(other))
}
