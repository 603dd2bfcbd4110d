//! The faults that a scenario allows, and how a seed chooses among them.

mod partitions;
mod rng;
#[cfg(test)]
mod tests;

use std::{num::NonZeroU32, time::Duration};

use self::rng::PlanRng;
use crate::{
    Crypto, Order,
    plan::{DialFault, Fault, FaultKind, Plan, Restart, Tamper, Timed},
};

/// The faults that can occur in a scenario.
///
/// Each seed enables a random subset (swarm testing). Runs with a few kinds of faults each find more bugs than runs
/// with a little of every kind. The defaults are those of [`calm`](Self::calm).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Menu {
    /// The virtual time during which faults occur. Default: 0 s.
    ///
    /// A fault lasts from 1 ms to all of this time. Make it three times the longest timeout of the application, or more.
    /// A silent connection is given up after 20 to 35 s.
    pub length: Duration,
    /// The kinds of faults to choose from. Default: none.
    pub faults: Vec<FaultKind>,
    /// Maximum number of times that one kind strikes in a run; 0 counts as 1. Default: 0.
    ///
    /// One strike can be several faults, such as a partition that flaps.
    pub most: u32,
    /// The pairs of hosts between which network faults occur. Default: none.
    ///
    /// A partition cuts one pair, isolates a host, splits the hosts or leaves a bridge, but never cuts another pair.
    pub pairs: Vec<(NonZeroU32, NonZeroU32)>,
    /// The targets of faults that affect one host, such as crashes and wrong clocks. Default: none.
    pub hosts: Vec<NonZeroU32>,
    /// Whether links get random latency, bandwidth, capacity, and short reads and writes, and differ from each other.
    /// Default: false.
    pub links: bool,
    /// The ciphers of all runs. With `None`, every eighth seed uses real ones. Default: none.
    pub crypto: Option<Crypto>,
}

/// Seeds that are a multiple of this use real ciphers.
const REAL_CRYPTO: u64 = 8;
/// The standard menu's partitions are among this many hosts, because it lists all their pairs.
const MAX_STANDARD_HOSTS: u32 = 256;
/// A strike of many hosts at once is limited to this many, so that a plan stays readable.
const MAX_STRUCK: usize = 16;

impl Menu {
    /// Returns a menu without faults.
    pub fn calm() -> Self {
        Self {
            length: Duration::ZERO,
            faults: Vec::new(),
            most: 0,
            pairs: Vec::new(),
            hosts: Vec::new(),
            links: false,
            crypto: None,
        }
    }

    /// Returns the menu for most applications: a minute of the faults that real hosts and networks have.
    ///
    /// These are partitions, resets, reboots, pauses, failing disks and wrong clocks, on the hosts from 1 to `nodes`.
    /// Hosts must be created with [`boot`](crate::Simulation::boot). Network faults spare the hosts after the 256th.
    pub fn standard(nodes: u32) -> Self {
        use FaultKind::*;
        let hosts = Vec::from_iter((1..=nodes).filter_map(NonZeroU32::new));
        let linked = &hosts[..nodes.min(MAX_STANDARD_HOSTS) as usize];
        let pairs = linked.iter().flat_map(|one| linked.iter().map(move |other| (*one, *other)));
        Self {
            length: Duration::from_secs(60),
            faults: vec![
                Partition,
                Reset,
                Reboot,
                Pause,
                TornStore,
                DiskFull,
                SlowDisk,
                ClockPause,
                ClockDrift,
                CalendarJump,
                LateTimers,
            ],
            most: 4,
            pairs: pairs.filter(|(one, other)| one < other).collect(),
            hosts,
            links: true,
            crypto: None,
        }
    }

    /// Returns the plan for a seed. The same seed always gives the same plan.
    pub fn draw(&self, seed: u64) -> Plan {
        self.draw_among(seed, None)
    }

    /// Works like [`draw`](Self::draw). Given the number of hosts, it writes `isolate` for a split that equals it.
    pub(crate) fn draw_among(&self, seed: u64, nodes: Option<u32>) -> Plan {
        let mut rng = PlanRng::new(seed);
        let mut plan = Plan { heal: self.length, ..Plan::calm(seed) };
        plan.order = if rng.one_in(4) { Order::Fifo } else { Order::Seeded };
        let of_seed = if seed.is_multiple_of(REAL_CRYPTO) { Crypto::Real } else { Crypto::Fast };
        plan.crypto = self.crypto.unwrap_or(of_seed);
        if self.links {
            plan.link = rng.link();
        }
        if self.length.is_zero() {
            return plan;
        }
        for kind in self.kinds(&mut rng) {
            for _ in 0..=rng.below(self.most.max(1).into()) {
                self.strike(kind, nodes, &mut plan.faults, &mut rng);
            }
        }
        if !plan.link.latency.is_zero() && !rng.one_in(4) {
            plan.faults.push(Timed { at: Duration::ZERO, length: self.length, fault: Fault::UnevenLinks });
        }
        plan.faults.sort_by_key(|timed| timed.at);
        plan
    }

    /// Draws the kinds of one run: about half, and at least one. One run in 16 has none.
    fn kinds(&self, rng: &mut PlanRng) -> Vec<FaultKind> {
        if rng.one_in(16) {
            return Vec::new();
        }
        // Most bugs of distributed systems need a partition or a crash.
        let is_common = |kind| matches!(kind, FaultKind::Partition | FaultKind::Crash | FaultKind::Reboot);
        let mut kinds = self.faults.clone();
        kinds.retain(|kind| !rng.one_in(if is_common(*kind) { 4 } else { 2 }));
        if kinds.is_empty() {
            kinds.extend(rng.choose(&self.faults));
        }
        kinds
    }

    /// Draws the start and the length of a fault.
    fn period(&self, earlier: &[Timed], rng: &mut PlanRng) -> (Duration, Duration) {
        let latest = self.length * 3 / 4;
        let at = match (rng.below(16), rng.choose(earlier)) {
            (0, _) => return (Duration::ZERO, self.length),
            // Bugs hide where a fault meets another one, or the recovery from it.
            (1..=5, Some(other)) => {
                let edge = if rng.one_in(2) { other.at } else { other.at + other.length };
                Some(edge + rng.short_length(self.length / 8)).filter(|at| *at < latest)
            }
            _ => None,
        };
        let at = at.unwrap_or_else(|| rng.duration_below(latest));
        let length = if rng.one_in(6) { self.length } else { rng.length(self.length) };
        (at, length.min(self.length - at))
    }

    /// Adds the faults of one strike.
    fn strike(&self, kind: FaultKind, nodes: Option<u32>, faults: &mut Vec<Timed>, rng: &mut PlanRng) {
        let (at, length) = self.period(faults, rng);
        let mut add = |at, length, fault: Fault| {
            faults.push(Timed { at, length: if fault.lasts() { length } else { Duration::ZERO }, fault });
        };
        match self.fault(kind, rng) {
            None => {}
            Some(pair @ Fault::Partition { .. }) => {
                let cut = partitions::draw(&self.pairs, nodes, rng).unwrap_or_else(|| vec![pair]);
                for (at, length) in partitions::flaps(at, length, rng) {
                    cut.iter().for_each(|fault| add(at, length, *fault));
                }
            }
            // Connected peers do not dial. So reset a connection first, and leave time for the peer to redial.
            Some(fault @ Fault::Dial { to, .. }) => {
                if let Some((one, other)) = self.pairs.iter().copied().find(|(one, other)| [*one, *other].contains(&to))
                {
                    add(at, length, Fault::Reset { one, other, after: 0 });
                }
                add(at, length.max(self.length / 4), fault);
            }
            Some(fault @ (Fault::Crash { .. } | Fault::TornStore { .. })) => {
                // A supervisor restarts a process at once, and what it has forgotten matters most then.
                let length = if rng.one_in(2) { rng.short_length(length) } else { length };
                if fault.kind() == FaultKind::Crash && rng.one_in(8) {
                    // A power failure.
                    let struck = self.hosts.iter().take(MAX_STRUCK);
                    struck.for_each(|&host| add(at, length, Fault::Crash { host, restart: Restart::Same }));
                } else {
                    add(at, length, fault);
                }
            }
            Some(fault) => add(at, length, fault),
        }
    }

    /// Draws a fault, or returns `None` if the menu has no target for it.
    fn fault(&self, kind: FaultKind, rng: &mut PlanRng) -> Option<Fault> {
        let pair = rng.choose(&self.pairs).copied();
        let direction = pair.map(|(one, other)| if rng.one_in(2) { (one, other) } else { (other, one) });
        let host = rng.choose(&self.hosts).copied();
        // A quiet application sends only a few hundred bytes before the plan heals.
        let most = if rng.one_in(2) { 1 << 8 } else { 1 << 16 };
        let (after, len) = (rng.size(most), u16::try_from(rng.size(1 << 12)).unwrap_or(1));
        let tamper = |how| direction.map(|(from, to)| Fault::Tamper { from, to, how, after });
        let dial = |how| host.map(|to| Fault::Dial { to, how });
        let restart = if rng.one_in(3) { Restart::New } else { Restart::Same };
        match kind {
            FaultKind::Stall => direction.map(|(from, to)| Fault::Stall { from, to }),
            FaultKind::Partition => pair.map(|(one, other)| Fault::Partition { one, other }),
            FaultKind::Reset => pair.map(|(one, other)| Fault::Reset { one, other, after }),
            FaultKind::Fin => direction.map(|(from, to)| Fault::Fin { from, to }),
            FaultKind::Flip => tamper(Tamper::Flip),
            FaultKind::Truncate => tamper(Tamper::Truncate(len)),
            FaultKind::Duplicate => tamper(Tamper::Duplicate(len)),
            FaultKind::Insert => tamper(Tamper::Insert(len)),
            FaultKind::DialRefused => dial(DialFault::Refused),
            FaultKind::DialUnreachable => dial(DialFault::Unreachable),
            FaultKind::DialHanging => dial(DialFault::Hanging),
            FaultKind::BacklogFull => dial(DialFault::BacklogFull),
            FaultKind::Nat => dial(DialFault::Nat),
            FaultKind::Crash => host.map(|host| Fault::Crash { host, restart }),
            FaultKind::TornStore => host.map(|host| Fault::TornStore { host, restart: Restart::Same }),
            FaultKind::ClockPause => host.map(|host| Fault::ClockPause { host }),
            FaultKind::CalendarJump => {
                let seconds = i64::try_from(rng.size(1 << 26)).unwrap_or(1);
                host.map(|host| Fault::CalendarJump { host, seconds: if rng.one_in(2) { seconds } else { -seconds } })
            }
            FaultKind::ClockDrift => {
                let ppm = i32::try_from(rng.amount(1 << 19)).unwrap_or(1);
                host.map(|host| Fault::ClockDrift { host, ppm: if rng.one_in(2) { ppm } else { -ppm } })
            }
            FaultKind::LateTimers => {
                let by = rng.length(Duration::from_secs(1));
                host.map(|host| Fault::LateTimers { host, by })
            }
            FaultKind::SpuriousWakes => host.map(|host| Fault::SpuriousWakes { host }),
            FaultKind::DiskFull => host.map(|host| Fault::DiskFull { host }),
            FaultKind::SlowDisk => host.map(|host| Fault::SlowDisk { host, by: rng.length(Duration::from_secs(2)) }),
            FaultKind::Pause => host.map(|host| Fault::Pause { host }),
            FaultKind::UnevenLinks => Some(Fault::UnevenLinks),
            FaultKind::Reboot => host.map(|host| Fault::Crash { host, restart: Restart::Same }),
        }
    }
}
