//! The faults that a scenario allows, and how a seed chooses among them.

mod calls;
mod partitions;
mod rng;
#[cfg(test)]
mod tests;
mod variety;

use std::{num::NonZeroU32, time::Duration};

use self::rng::PlanRng;
use crate::{
    Crypto, Order,
    plan::{DialFault, Fault, FaultKind, PathFault, Plan, Restart, Tamper, Timed, UdpFault},
    site::SiteKind,
};

/// The faults that can occur in a scenario.
///
/// Each seed enables a random subset (swarm testing). Runs with a few kinds of faults each find more bugs than runs
/// with a little of every kind. The defaults are those of [`calm`](Self::calm).
///
/// * Long faults are common, but few exceed a minute.
/// * Half of the faults come as a series: a partition flaps, or a fault moves from host to host.
/// * Most isolations, pauses and reboots begin right after the host has read or written, between two steps of a
///   protocol. If the program has a `sometimes!`, three seeds in four aim further ones at such points.
/// * A third of the faults of `Crash` lose the host's identity and disk. Crashes and reboots sometimes stop all hosts
///   at once.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Menu {
    /// The virtual time during which faults occur.
    ///
    /// A fault lasts from 1 ms to all of this time. Make it three times the longest timeout of the application, or more.
    /// A silent connection is given up after 20 to 35 s. Default: 0 s.
    pub length: Duration,
    /// The kinds of faults to choose from. Default: none.
    pub faults: Vec<FaultKind>,
    /// Maximum number of times that one kind strikes in a minute, or in a shorter menu; 0 counts as 1.
    ///
    /// One strike can be several faults, such as a partition that flaps. Default: 0.
    pub most: u32,
    /// The pairs of hosts between which network faults occur.
    ///
    /// A partition cuts one pair, isolates a host, splits the hosts or leaves a bridge, but never cuts another pair.
    /// Default: none.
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
/// A longer menu is played in rounds of at most this length, each with its own kinds of faults.
const ROUND: Duration = Duration::from_secs(60);
/// Beyond this, rounds get longer instead, so that a plan of days stays small.
const MAX_ROUNDS: u32 = 60;
/// The standard menu's partitions are among this many hosts, because it lists all their pairs.
const MAX_STANDARD_HOSTS: u32 = 256;
/// A strike of many hosts at once is limited to this many, so that a plan stays readable.
const MAX_STRUCK: usize = 16;
/// An aimed fault waits for up to this many reads and writes, which spans a few round trips.
const MAX_AIM: u64 = 8;
/// A fail point never fires on every call, because a loop that retries at once must end.
const MAX_FAIL_PERCENT: u64 = 90;
/// The lowest bandwidth of a slow link, in bytes per second: the 64 kbit/s of a throttled mobile plan.
const SLOWEST_LINK: u32 = 8_000;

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

    /// Returns the menu for most applications: three minutes of the faults that real hosts and networks have.
    ///
    /// These are partitions, resets, reboots, pauses, failing disks and wrong clocks, on the hosts from 1 to `nodes`.
    /// Hosts must be created with [`boot`](crate::Simulation::boot). Network faults spare the hosts after the 256th.
    /// To add the faults of paths, call `menu.faults.extend(FaultKind::paths())`.
    /// If the program has a `fail_point!`, the menu also has [`FaultKind::FailPoint`].
    pub fn standard(nodes: u32) -> Self {
        use FaultKind::*;
        let hosts = Vec::from_iter((1..=nodes).filter_map(NonZeroU32::new));
        let linked = &hosts[..nodes.min(MAX_STANDARD_HOSTS) as usize];
        let pairs = linked.iter().flat_map(|one| linked.iter().map(move |other| (*one, *other)));
        let mut menu = Self {
            length: 3 * ROUND,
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
        };
        if SiteKind::FailPoint.is_used() {
            menu.faults.push(FailPoint);
        }
        menu
    }

    /// Returns the plan for a seed. The same seed always gives the same plan.
    pub fn draw(&self, seed: u64) -> Plan {
        self.draw_among(seed, None)
    }

    /// Whether the menu has a host or a pair that a fault of this kind can strike.
    #[doc(hidden)]
    pub fn has_target(&self, kind: FaultKind) -> bool {
        self.fault(kind, self.hosts.first().copied(), &mut PlanRng::new(0)).is_some()
    }

    /// Returns the menu for nodes on QUIC: the faults of datagrams take the place of those that only TCP has.
    pub(crate) fn over_quic(mut self) -> Self {
        if self.faults.iter().any(|kind| kind.is_of_tcp()) {
            self.faults.retain(|kind| !kind.is_of_tcp() && !FaultKind::UDP.contains(kind));
            self.faults.extend(FaultKind::UDP);
        }
        self
    }

    /// Works like [`draw`](Self::draw). Given the number of hosts, it writes `isolate` for a split that equals it.
    #[doc(hidden)]
    pub fn draw_among(&self, seed: u64, nodes: Option<u32>) -> Plan {
        self.draw_paced(seed, nodes, 1)
    }

    /// Draws a plan that usually has `pace` times as many rounds, which are that much shorter.
    fn draw_paced(&self, seed: u64, nodes: Option<u32>, pace: u32) -> Plan {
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
        // One run in 16 has no faults, and one in eight has a single round, in which a fault can last the whole time.
        let rounds = match rng.below(16) {
            0 => 0,
            1 | 2 => 1,
            _ => u32::try_from(self.length.as_nanos().div_ceil(ROUND.as_nanos()))
                .unwrap_or(u32::MAX)
                .saturating_mul(pace)
                .min(MAX_ROUNDS),
        };
        let round = Self { length: self.length / rounds.max(1), ..self.clone() };
        for start in (0..rounds).map(|number| round.length * number) {
            let faults = round.faults(nodes, &mut rng).into_iter();
            plan.faults.extend(faults.map(|timed| Timed { at: start + timed.at, ..timed }));
        }
        if !plan.link.latency.is_zero() && !rng.one_in(4) {
            plan.faults.push(Timed { at: Duration::ZERO, length: self.length, fault: Fault::UnevenLinks });
        }
        plan.faults.sort_by_key(|timed| timed.at);
        plan
    }

    /// Draws the faults of one round, of about a third of the kinds.
    ///
    /// With more kinds, the application would be down too often to make a mistake.
    fn faults(&self, nodes: Option<u32>, rng: &mut PlanRng) -> Vec<Timed> {
        let (mut kinds, mut faults, most) = (self.faults.clone(), Vec::new(), u64::from(self.most.max(1)));
        kinds.retain(|kind| rng.one_in(if *kind == FaultKind::Partition { 2 } else { 3 }));
        if kinds.is_empty() {
            kinds.extend(rng.choose(&self.faults));
        }
        for kind in kinds {
            (0..=rng.below(most)).for_each(|_| self.strike(kind, nodes, &mut faults, rng));
        }
        faults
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

    /// Adds the faults of one strike. Half are a series: a partition flaps, or faults move from host to host.
    fn strike(&self, kind: FaultKind, nodes: Option<u32>, faults: &mut Vec<Timed>, rng: &mut PlanRng) {
        let (at, length) = self.period(faults, rng);
        let mut chosen = self.faults_at_once(kind, nodes, rng);
        let Some(first) = chosen.first().copied() else { return };
        // Connected peers do not dial. So reset a connection first, and leave time for the peer to redial.
        if let Fault::Dial { to, .. } = first {
            if let Some((one, other)) = self.pairs.iter().copied().find(|(one, other)| [*one, *other].contains(&to)) {
                faults.push(Timed { at, length: Duration::ZERO, fault: Fault::Reset { one, other, after: 0 } });
            }
            return faults.push(Timed { at, length: length.max(self.length / 4), fault: first });
        }
        let is_series = rng.one_in(2);
        let periods = if is_series { series(at, self.length - at, rng) } else { vec![(at, length)] };
        // A supervisor restarts a process at once, and what it has forgotten matters most then.
        let is_restart = first.kind().ends_process() && rng.one_in(2);
        let (moves, is_aimed) = (!rng.one_in(3), !rng.one_in(3));
        for (at, length) in periods {
            let length = if is_restart { rng.short_length(length) } else { length };
            let aim = (is_aimed && chosen.len() == 1).then(|| 1 + rng.below(MAX_AIM) as u16);
            for fault in &chosen {
                let fault = aim.and_then(|after| fault.aimed(after)).unwrap_or(*fault);
                faults.push(Timed { at, length: if fault.lasts() { length } else { Duration::ZERO }, fault });
                // A clock is usually corrected. While it is far off, the application may do nothing at all.
                if let Fault::CalendarJump { host, seconds } = fault
                    && at + length < self.length
                    && !rng.one_in(8)
                {
                    let fault = Fault::CalendarJump { host, seconds: -seconds };
                    faults.push(Timed { at: at + length, length: Duration::ZERO, fault });
                }
            }
            if moves {
                chosen = self.faults_at_once(kind, nodes, rng);
            }
        }
    }

    /// Draws the faults that begin together: usually one.
    fn faults_at_once(&self, kind: FaultKind, nodes: Option<u32>, rng: &mut PlanRng) -> Vec<Fault> {
        use FaultKind::*;
        let on_all_hosts = match kind {
            // A power failure, or a deployment.
            Crash | Reboot | Kill | Terminate => rng.one_in(8),
            // These matter on one host only, such as the one that writes, and the menu cannot know which.
            TornStore | DiskFull | ClockDrift | CalendarJump => rng.one_in(2),
            _ => false,
        };
        if on_all_hosts {
            let kind = if kind == Crash { Reboot } else { kind };
            return self.hosts.iter().take(MAX_STRUCK).filter_map(|host| self.fault(kind, Some(*host), rng)).collect();
        }
        let host = rng.choose(&self.hosts).copied();
        match self.fault(kind, host, rng) {
            Some(pair @ Fault::Partition { .. }) => partitions::draw(&self.pairs, nodes, rng).unwrap_or(vec![pair]),
            fault => Vec::from_iter(fault),
        }
    }

    /// Draws a fault, or returns `None` if the menu has no target for it.
    fn fault(&self, kind: FaultKind, host: Option<NonZeroU32>, rng: &mut PlanRng) -> Option<Fault> {
        let pair = rng.choose(&self.pairs).copied();
        let direction = pair.map(|(one, other)| if rng.one_in(2) { (one, other) } else { (other, one) });
        // A quiet application sends only a few hundred bytes before the plan heals.
        let most = if rng.one_in(2) { 1 << 8 } else { 1 << 16 };
        let (after, len) = (rng.size(most), u16::try_from(rng.size(1 << 12)).unwrap_or(1));
        let tamper = |how| direction.map(|(from, to)| Fault::Tamper { from, to, how, after });
        let dial = |how| host.map(|to| Fault::Dial { to, how });
        let udp = |how| host.map(|host| Fault::Udp { host, how });
        let path = |how| host.map(|host| Fault::Path { host, how });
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
            FaultKind::Sleep => host.map(|host| Fault::Sleep { host }),
            FaultKind::DiskError => host.map(|host| Fault::AtCall { host, fault: calls::error(rng) }),
            FaultKind::ClockPause => host.map(|host| Fault::ClockPause { host }),
            FaultKind::CalendarJump => {
                // Up to two years, but often near the timeouts of the application.
                let seconds = if rng.one_in(2) { rng.size(1 << 26) } else { rng.amount(self.length.as_secs()) };
                let seconds = i64::try_from(seconds).unwrap_or(1);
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
            FaultKind::Kill => host.map(|host| Fault::Kill { host }),
            FaultKind::Terminate => host.map(|host| Fault::Terminate { host }),
            FaultKind::Loss => udp(UdpFault::Loss(rng.size(100) as u8)),
            FaultKind::Repeat => udp(UdpFault::Repeat(rng.size(100) as u8)),
            FaultKind::Reorder => udp(UdpFault::Reorder(rng.short_length(Duration::from_millis(200)))),
            FaultKind::Mtu => udp(UdpFault::Mtu(1200 + rng.below(250) as u16)),
            FaultKind::NewPorts => udp(UdpFault::NewPorts),
            FaultKind::BlockUdp => path(PathFault::BlockUdp),
            FaultKind::BlockTcp => path(PathFault::BlockTcp),
            FaultKind::NewIp => path(PathFault::NewIp),
            FaultKind::ExtraIp => path(PathFault::ExtraIp),
            FaultKind::RouterRestart => path(PathFault::RouterRestart),
            FaultKind::SlowLink => path(PathFault::SlowLink(SLOWEST_LINK << rng.below(4))),
            FaultKind::FailPoint => {
                Some(Fault::FailPoint { points: rng.points(), percent: rng.amount(MAX_FAIL_PERCENT) as u8 })
            }
        }
    }
}

/// Divides a time into 2 to 6 cycles, and returns the start and the length of the fault in each.
fn series(at: Duration, length: Duration, rng: &mut PlanRng) -> Vec<(Duration, Duration)> {
    let count = 2 + rng.below(5) as u32;
    let quarter = Duration::from_millis(u64::try_from((length / count / 4).as_millis()).unwrap_or(u64::MAX));
    if quarter.is_zero() {
        return vec![(at, length)];
    }
    (0..count).map(|turn| (at + quarter * 4 * turn, rng.length(quarter * 3))).collect()
}
