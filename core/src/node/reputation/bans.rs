//! Banned peers and networks, and the duration of their bans.

use core::{net::IpAddr, time::Duration};

use crate::{
    Instant, InvalidConfig, PeerId,
    collections::{OrdMap, OrdSet},
    node::{
        Ban, BanPhase, BanReason, BanRecord, BanSubject, Misbehaviour, Prefix, WallTime, dial::backoff::doubled,
        store::dirty::Changed,
    },
    validation::Checker,
};

/// Duration of automatic bans and the maximum number of bans.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BanConfig {
    /// Duration of a subject's first automatic ban; each further ban lasts twice as long. A lower value lets offenders
    /// return sooner. Default: 10 min.
    pub base: Duration,
    /// Longest automatic ban. A lower value lets repeat offenders return sooner. Default: 7 days.
    pub max: Duration,
    /// How long offences are remembered after a ban ends. Another offence in that time leads to a longer ban. Zero
    /// makes all automatic bans equally long. Default: 7 days.
    pub memory: Duration,
    /// Maximum number of bans and remembered offences. Stops an attacker from filling memory by getting many identities
    /// banned. At the limit, a new ban replaces the offences that would be forgotten first, or else the ban that would
    /// end first. Permanent bans are never replaced. Default: 65,536.
    pub max_entries: usize,
}

impl Default for BanConfig {
    fn default() -> Self {
        let day = Duration::from_secs(24 * 60 * 60);
        Self {
            base: Duration::from_secs(10 * 60),
            max: day.saturating_mul(7),
            memory: day.saturating_mul(7),
            max_entries: 65_536,
        }
    }
}

impl BanConfig {
    /// Checks every value and reports all errors at once.
    pub fn validate(&self) -> Result<(), InvalidConfig> {
        let mut check = Checker::default();
        check.nonzero([("bans.base", self.base)]);
        check.ordered("bans.base", "bans.max", self.base <= self.max);
        check.nonzero([("bans.max_entries", self.max_entries)]);
        check.finish()
    }
}

/// The ban list is full of permanent bans. The list is unchanged.
///
/// Remembered offences that are being restored cannot replace a ban, so for them any full list of bans counts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the ban list is full; {}", self.advice())]
pub struct BansFull;

crate::error_hints!(BansFull {
    _ => "lift one or raise the limit",
});

/// A new ban.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Banned {
    pub(crate) ban: Ban,
    /// The ban that was ended early to make room.
    pub(crate) displaced: Option<Ban>,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    reason: BanReason,
    offences: u32,
    phase: Phase,
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    ForEver,
    Until(Instant),
    /// The ban has ended, but its offences count for the next one.
    Remembered(Instant),
}

/// All bans, by peer and by network, and the offences of subjects whose ban has ended.
///
/// ```text
///            ban        offence            expire, time is up            unban
/// none       banned     banned, 1 offence  -                             -
/// banned     replaced   ignored            remembered if any offences,   none
///                                          else none
/// remembered banned     banned, 1 more     none (forgotten)              none
/// ```
///
/// Bans run on the monotonic clock; wall time only bridges the gap between two processes. A `now` that runs backwards
/// counts as the last one. Each operation costs O(log n) in the number of bans. Those that take an address cost that
/// once for each prefix length in use.
#[derive(Debug)]
pub(crate) struct Bans {
    config: BanConfig,
    entries: OrdMap<BanSubject, Entry>,
    ending: OrdSet<(Instant, BanSubject)>,
    forgetting: OrdSet<(Instant, BanSubject)>,
    // Number of entries by address family and prefix length.
    lengths: OrdMap<(Family, u8), usize>,
    latest: Instant,
    revision: u64,
    pub(crate) changed: Changed<BanSubject>,
}

impl Bans {
    pub(crate) fn new(config: BanConfig) -> Self {
        Self {
            config,
            entries: OrdMap::new(),
            ending: OrdSet::new(),
            forgetting: OrdSet::new(),
            lengths: OrdMap::new(),
            latest: Instant::EPOCH,
            revision: 0,
            changed: Changed::new(config.max_entries),
        }
    }

    /// Bans `subject` for `length`, or permanently if `None`. Replaces an earlier ban, even a longer one. Does not
    /// count as an offence.
    pub(crate) fn ban(
        &mut self,
        now: Instant,
        subject: BanSubject,
        reason: BanReason,
        length: Option<Duration>,
    ) -> Result<Banned, BansFull> {
        let now = self.observe(now);
        let offences = self.offences(now, subject);
        let phase = length.map_or(Phase::ForEver, |length| Phase::Until(now.saturating_add(length)));
        self.put(subject, Entry { reason, offences, phase })
    }

    /// Bans `subject` for an offence, doubling the duration for each consecutive one. An existing ban is unchanged,
    /// because several connections can report the same offence.
    pub(crate) fn offence(&mut self, now: Instant, subject: BanSubject, reason: BanReason) -> Result<Banned, BansFull> {
        let now = self.observe(now);
        if let Some(ban) = self.get(now, subject) {
            return Ok(Banned { ban, displaced: None });
        }
        let earlier = self.offences(now, subject);
        let length = doubled(self.config.base, earlier, self.config.max);
        let phase = Phase::Until(now.saturating_add(length));
        self.put(subject, Entry { reason, offences: earlier.saturating_add(1), phase })
    }

    /// Lifts the ban of `subject` and forgets its offences. Returns the ban if it was in force.
    pub(crate) fn unban(&mut self, now: Instant, subject: BanSubject) -> Option<Ban> {
        let now = self.observe(now);
        let ban = self.get(now, subject);
        self.take(subject);
        ban
    }

    /// A counter that increases with every change to the result of [`to_records`](Self::to_records), apart from the
    /// passing of time.
    pub(crate) fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns the ban of exactly `subject`, if one is in force.
    pub(crate) fn get(&self, now: Instant, subject: BanSubject) -> Option<Ban> {
        let entry = self.entries.get(&subject)?;
        entry.runs(now.max(self.latest)).then(|| entry.ban(subject))
    }

    /// Returns the offence that has led to the ban of exactly `subject`, if an automatic one is in force.
    pub(crate) fn cause(&self, now: Instant, subject: BanSubject) -> Option<Misbehaviour> {
        self.entries.get(&subject).filter(|entry| entry.runs(now.max(self.latest)))?.reason.cause()
    }

    /// Returns the ban of `peer`, if one is in force.
    pub(crate) fn banned_peer(&self, now: Instant, peer: PeerId) -> Option<Ban> {
        self.get(now, peer.into())
    }

    /// Returns the ban of a network that contains `ip`, if one is in force; of several, the one that ends last.
    pub(crate) fn banned_addr(&self, now: Instant, ip: IpAddr) -> Option<Ban> {
        let ip = ip.to_canonical();
        let family = Family::of(ip);
        self.lengths
            .range((family, 0)..=(family, u8::MAX))
            .filter_map(|((_, len), _)| self.get(now, Prefix::truncate(ip, *len).into()))
            .max_by_key(|ban| ban.ends.unwrap_or(Instant::NEVER))
    }

    /// When the next ban ends and [`expire`](Self::expire) returns it. Offences are forgotten without a timer.
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        self.ending.first().map(|(ends, _)| *ends)
    }

    /// Removes one ban that has ended, the earliest first. Call until it returns `None`.
    pub(crate) fn expire(&mut self, now: Instant) -> Option<Ban> {
        let now = self.observe(now);
        let (ends, subject) = self.ending.first().copied().filter(|(ends, _)| *ends <= now)?;
        let entry = self.take(subject)?;
        let until = ends.saturating_add(self.config.memory);
        if entry.offences > 0 && until > now {
            self.index(subject, Entry { phase: Phase::Remembered(until), ..entry });
        }
        Some(entry.ban(subject))
    }

    /// Iterates over the bans in force, by subject.
    pub(crate) fn iter(&self, now: Instant) -> impl Iterator<Item = Ban> {
        let now = now.max(self.latest);
        let running = self.entries.iter().filter(move |(_, entry)| entry.runs(now));
        running.map(|(subject, entry)| entry.ban(*subject))
    }

    /// Iterates over everything to store, by subject: bans in force and offences that count.
    pub(crate) fn to_records(&self, now: Instant, wall: WallTime) -> impl Iterator<Item = BanRecord> {
        let now = now.max(self.latest);
        self.entries.keys().filter_map(move |subject| self.to_record(*subject, now, wall))
    }

    /// Returns the record to store for `subject`, if there is one.
    pub(crate) fn to_record(&self, subject: BanSubject, now: Instant, wall: WallTime) -> Option<BanRecord> {
        let entry = self.entries.get(&subject)?;
        let phase = self.phase(now.max(self.latest), entry)?;
        Some(BanRecord { subject, reason: entry.reason, offences: entry.offences, saved: wall, phase })
    }

    /// Restores a stored record, less the time between `record.saved` and `wall`.
    ///
    /// A clock that was set back in between counts as one that stood still, so it neither ends nor extends a ban. A
    /// clock that was set forward can only end bans early. A known subject is unchanged.
    ///
    /// Returns the ban that was ended early to make room, if any.
    pub(crate) fn restore(
        &mut self,
        now: Instant,
        wall: WallTime,
        record: &BanRecord,
    ) -> Result<Option<Ban>, BansFull> {
        let now = self.observe(now);
        let phase = match record.phase_at(wall, self.config.memory) {
            Some(BanPhase::ForEver) => Phase::ForEver,
            Some(BanPhase::Running { rest }) => Phase::Until(now.saturating_add(rest)),
            Some(BanPhase::Over { remembered }) => Phase::Remembered(now.saturating_add(remembered)),
            None => return Ok(None),
        };
        if self.entries.contains_key(&record.subject) {
            return Ok(None);
        }
        let entry = Entry { reason: record.reason, offences: record.offences, phase };
        self.put(record.subject, entry).map(|banned| banned.displaced)
    }

    /// Number of bans in force, including those that have ended without a call of [`expire`](Self::expire).
    pub(crate) fn running(&self) -> usize {
        self.entries.len().saturating_sub(self.forgetting.len())
    }

    /// Number of bans and remembered subjects, at most [`BanConfig::max_entries`].
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the state of the ban of `entry`; `None` if it has ended and its offences no longer count.
    fn phase(&self, now: Instant, entry: &Entry) -> Option<BanPhase> {
        let forgotten_at = match entry.phase {
            Phase::ForEver => return Some(BanPhase::ForEver),
            Phase::Until(ends) if ends > now => {
                return Some(BanPhase::Running { rest: ends.saturating_duration_since(now) });
            }
            // The ban has ended, but `expire` was not called yet.
            Phase::Until(ended) => ended.saturating_add(self.config.memory),
            Phase::Remembered(until) => until,
        };
        let counts = entry.offences > 0 && forgotten_at > now;
        counts.then(|| BanPhase::Over { remembered: forgotten_at.saturating_duration_since(now) })
    }

    /// Number of offences of `subject` that count.
    fn offences(&self, now: Instant, subject: BanSubject) -> u32 {
        let entry = self.entries.get(&subject).filter(|entry| self.phase(now, entry).is_some());
        entry.map_or(0, |entry| entry.offences)
    }

    /// Updates and returns the latest time seen. Forgets up to two entries that are due, which is enough because each
    /// call adds at most one.
    fn observe(&mut self, now: Instant) -> Instant {
        self.latest = self.latest.max(now);
        for _ in 0..2 {
            let due = self.forgetting.first().filter(|(until, _)| *until <= self.latest);
            let Some(&(_, subject)) = due else { break };
            self.take(subject);
        }
        self.latest
    }

    fn put(&mut self, subject: BanSubject, entry: Entry) -> Result<Banned, BansFull> {
        let known = self.take(subject).is_some();
        let displaced = if known { None } else { self.make_room(&entry)? };
        self.index(subject, entry);
        Ok(Banned { ban: entry.ban(subject), displaced })
    }

    /// Removes a less important entry if there is no room for `new`.
    fn make_room(&mut self, new: &Entry) -> Result<Option<Ban>, BansFull> {
        if self.entries.len() < self.config.max_entries {
            return Ok(None);
        }
        if let Some((_, subject)) = self.forgetting.first().copied() {
            self.take(subject);
            return Ok(None);
        }
        let (_, subject) = match new.phase {
            Phase::Remembered(_) => None,
            Phase::ForEver | Phase::Until(_) => self.ending.first().copied(),
        }
        .ok_or(BansFull)?;
        Ok(self.take(subject).map(|entry| entry.ban(subject)))
    }

    fn index(&mut self, subject: BanSubject, entry: Entry) {
        match entry.phase {
            Phase::ForEver => {}
            Phase::Until(ends) => {
                self.ending.insert((ends, subject));
            }
            Phase::Remembered(until) => {
                self.forgetting.insert((until, subject));
            }
        }
        if let BanSubject::Prefix(prefix) = subject {
            let count = self.lengths.entry(length_of(prefix)).or_default();
            *count = count.saturating_add(1);
        }
        self.entries.insert(subject, entry);
        self.revise(subject);
    }

    fn revise(&mut self, subject: BanSubject) {
        self.revision = self.revision.saturating_add(1);
        self.changed.note(subject);
    }

    fn take(&mut self, subject: BanSubject) -> Option<Entry> {
        let entry = self.entries.remove(&subject)?;
        self.revise(subject);
        match entry.phase {
            Phase::ForEver => {}
            Phase::Until(ends) => {
                self.ending.remove(&(ends, subject));
            }
            Phase::Remembered(until) => {
                self.forgetting.remove(&(until, subject));
            }
        }
        if let BanSubject::Prefix(prefix) = subject
            && let Some(count) = self.lengths.get_mut(&length_of(prefix))
        {
            *count = count.saturating_sub(1);
            if *count == 0 {
                self.lengths.remove(&length_of(prefix));
            }
        }
        Some(entry)
    }
}

impl Entry {
    fn runs(&self, now: Instant) -> bool {
        match self.phase {
            Phase::ForEver => true,
            Phase::Until(ends) => ends > now,
            Phase::Remembered(_) => false,
        }
    }

    fn ban(&self, subject: BanSubject) -> Ban {
        let ends = match self.phase {
            Phase::ForEver => None,
            Phase::Until(ends) | Phase::Remembered(ends) => Some(ends),
        };
        Ban { subject, reason: self.reason.without_cause(), ends, offences: self.offences }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Family {
    V4,
    V6,
}

impl Family {
    fn of(ip: IpAddr) -> Self {
        if ip.is_ipv4() { Self::V4 } else { Self::V6 }
    }
}

fn length_of(prefix: Prefix) -> (Family, u8) {
    (Family::of(prefix.network()), prefix.len())
}
