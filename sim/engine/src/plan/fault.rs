//! The faults that a plan can inject.

use std::{collections::BTreeSet, num::NonZeroU32, time::Duration};

use serde::{Deserialize, Serialize};

use super::{
    call::{CallFault, Effect, Stop},
    hosts::Hosts,
    kind::FaultKind,
    named::NamedText,
    path::PathFault,
    points::Points,
};
use crate::site::SiteKind;

/// A fault to inject. Hosts are numbered from 1 in order of creation.
///
/// A *lasting* fault stays in effect for its [length](super::Timed::length). A *one-shot* fault happens once.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Fault {
    /// Silently holds back all traffic from one host to another until the fault ends. Lasting.
    ///
    /// A dial waits too if its request or its answer travels in that direction.
    Stall {
        /// The sender.
        from: NonZeroU32,
        /// The receiver.
        to: NonZeroU32,
    },
    /// [Stalls](Self::Stall) traffic between two hosts in both directions. Lasting.
    Partition {
        /// One host.
        one: NonZeroU32,
        /// The other host.
        other: NonZeroU32,
    },
    /// Resets every existing connection between two hosts. One-shot.
    Reset {
        /// One host.
        one: NonZeroU32,
        /// The other host.
        other: NonZeroU32,
        /// Number of further bytes that either direction of a connection carries before the reset.
        after: u64,
    },
    /// Ends one direction of the connections between two hosts, although the sender did not. One-shot.
    Fin {
        /// The host whose output is cut off.
        from: NonZeroU32,
        /// The host that reads the end of the stream.
        to: NonZeroU32,
    },
    /// Corrupts bytes in transit in one direction. One-shot.
    Tamper {
        /// The sender.
        from: NonZeroU32,
        /// The receiver.
        to: NonZeroU32,
        /// The kind of corruption.
        how: Tamper,
        /// Number of further bytes that pass unchanged first.
        after: u64,
    },
    /// Makes dials to a host fail. Lasting.
    Dial {
        /// The host that is dialed.
        to: NonZeroU32,
        /// How the dials fail.
        how: DialFault,
    },
    /// Cuts the power of a host, and restarts it when the fault ends. Lasting.
    ///
    /// Its tasks and connections end, and unsynced writes can be lost.
    Crash {
        /// The host that crashes.
        host: NonZeroU32,
        /// Whether it keeps its identity and storage.
        restart: Restart,
    },
    /// Crashes a host during its next store, so that only part of the data is written. Lasting.
    ///
    /// On a [`Disk`](septa_driver::Disk) it strikes at the end of the next sync, before that takes effect. If no sync
    /// ends within 100 ms of the next write, it strikes then. The fault's length is the downtime after the crash.
    TornStore {
        /// The host that crashes.
        host: NonZeroU32,
        /// Whether it keeps its identity and storage.
        restart: Restart,
    },
    /// Stops a host's clocks, which jump ahead when the fault ends, as after a suspend. Lasting.
    ClockPause {
        /// The affected host.
        host: NonZeroU32,
    },
    /// Moves a host's wall clock forwards or backwards without affecting timers. One-shot.
    CalendarJump {
        /// The affected host.
        host: NonZeroU32,
        /// The jump in seconds; negative values go backwards.
        seconds: i64,
    },
    /// Makes a host's clocks run fast or slow. Lasting.
    ClockDrift {
        /// The affected host.
        host: NonZeroU32,
        /// The drift in parts per million; negative values are slower.
        ppm: i32,
    },
    /// Delays each of a host's timers by a random time. Lasting.
    LateTimers {
        /// The affected host.
        host: NonZeroU32,
        /// The maximum delay.
        by: Duration,
    },
    /// Wakes a host's tasks repeatedly for no reason. Lasting.
    SpuriousWakes {
        /// The affected host.
        host: NonZeroU32,
    },
    /// Makes the writes to a host's [`Disk`](septa_driver::Disk) that need space fail, possibly after a part. Lasting.
    DiskFull {
        /// The affected host.
        host: NonZeroU32,
    },
    /// Delays each operation of a host's [`Disk`](septa_driver::Disk), and its blocking work, at random. Lasting.
    SlowDisk {
        /// The affected host.
        host: NonZeroU32,
        /// The maximum delay.
        by: Duration,
    },
    /// [Partitions](Self::Partition) a host from all others. Lasting.
    Isolate {
        /// The host that is cut off.
        host: NonZeroU32,
    },
    /// [Partitions](Self::Partition) each host of one side from each host of the other. Lasting.
    ///
    /// A host on neither side is a bridge: it reaches both. To create this fault, parse a [`Plan`](super::Plan).
    #[non_exhaustive]
    Split {
        /// One side.
        one: Hosts,
        /// The other side.
        other: Hosts,
        /// Only traffic from `one` to `other` is held back.
        is_one_way: bool,
    },
    /// Runs none of a host's tasks while its clocks go on, as in a long garbage collection. Lasting.
    Pause {
        /// The affected host.
        host: NonZeroU32,
    },
    /// Gives each direction between two hosts a latency of its own, from 1/64 of the link's to all of it. Lasting.
    UnevenLinks,
    /// Isolates, pauses or stops a host right after it has read or written, and so within an exchange. Lasting.
    ///
    /// The length counts from then. To create this fault, parse a [`Plan`](super::Plan).
    #[non_exhaustive]
    Aimed {
        /// The affected host.
        host: NonZeroU32,
        /// [`Partition`](FaultKind::Partition), [`Pause`](FaultKind::Pause), [`Crash`](FaultKind::Crash),
        /// [`Kill`](FaultKind::Kill) or [`Terminate`](FaultKind::Terminate).
        kind: FaultKind,
        /// Number of further reads and writes of the host's sockets that happen first.
        after: u16,
        /// If set, those are counted only after one of these `sometimes!` points has held on the host.
        points: Option<Points>,
    },
    /// Disturbs the UDP datagrams between a host and all others, in both directions. Lasting.
    Udp {
        /// The affected host.
        host: NonZeroU32,
        /// What happens to the datagrams.
        how: UdpFault,
    },
    /// Makes `fail_point!` return true, on every host. Lasting.
    #[non_exhaustive]
    FailPoint {
        /// The fail points that fire.
        points: Points,
        /// The percentage of calls that return true.
        percent: u8,
    },
    /// [Pauses](Self::Pause) hosts together for the first three quarters of each period. Lasting.
    ///
    /// They then handle all timers and messages of that time at the same moment.
    #[non_exhaustive]
    Lockstep {
        /// The affected hosts.
        hosts: Hosts,
        /// The period.
        every: Duration,
    },
    /// Crashes or isolates a host, and does not end when the plan heals; see [`minority`](crate::Simulation::minority).
    #[non_exhaustive]
    Unhealed {
        /// The affected host.
        host: NonZeroU32,
        /// [`Partition`](FaultKind::Partition) or [`Crash`](FaultKind::Crash).
        kind: FaultKind,
    },
    /// Changes the path between a host and all others: its transports, its addresses or its speed.
    Path {
        /// The affected host.
        host: NonZeroU32,
        /// The change.
        how: PathFault,
    },
    /// Kills the process of a host, and restarts it when the fault ends. Lasting.
    ///
    /// Unlike in a [crash](Self::Crash), unsynced writes stay. Its sockets are closed, and dials are refused.
    #[doc(alias = "SIGKILL")]
    #[non_exhaustive]
    Kill {
        /// The affected host.
        host: NonZeroU32,
    },
    /// Sends SIGTERM to the process of a host, and restarts it when both it and the fault have ended. Lasting.
    ///
    /// A program without a handler ends at once. One that still runs after 30 s is [killed](Self::Kill).
    #[doc(alias = "SIGTERM")]
    #[non_exhaustive]
    Terminate {
        /// The affected host.
        host: NonZeroU32,
    },
    /// A line whose hosts have names. It is replaced when it is played, since only a scenario knows their numbers.
    #[non_exhaustive]
    Named {
        /// The line.
        text: NamedText,
        /// The kind of its fault.
        kind: FaultKind,
        /// Whether that fault lasts until it is healed.
        lasts: bool,
    },
    /// Suspends a host, as when a laptop's lid is closed. Lasting.
    ///
    /// It runs no code and is cut off. Its monotonic clock stands still and never catches up, while its calendar goes on.
    #[doc(alias = "suspend")]
    #[non_exhaustive]
    Sleep {
        /// The affected host.
        host: NonZeroU32,
    },
    /// Cuts the power of a host, kills its process, or fails one call on a file. The length is the downtime.
    ///
    /// If it names a start of the program, it counts the calls of that start, and its own time does not matter.
    #[non_exhaustive]
    AtCall {
        /// The affected host.
        host: NonZeroU32,
        /// The call, and what strikes at it.
        fault: CallFault,
    },
}

/// A way to disturb datagrams.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum UdpFault {
    /// Loses this percentage of them. 100 is a firewall that blocks UDP.
    Loss(u8),
    /// Delivers this percentage of them twice.
    Repeat(u8),
    /// Delays each by a random time up to this, so that it can be overtaken.
    Reorder(Duration),
    /// Loses those with a payload of more bytes than this. QUIC needs 1,200.
    Mtu(u16),
    /// Gives each socket of the host another port in the eyes of others, as a NAT does that has lost its mappings.
    ///
    /// The old ports come back when the fault ends.
    NewPorts,
}

/// A way to corrupt bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Tamper {
    /// Flips one bit of one byte.
    Flip,
    /// Drops this many bytes, from 1 to 65,535.
    Truncate(u16),
    /// Repeats this many bytes, from 1 to 65,535, but not past the end of the write in which they start.
    Duplicate(u16),
    /// Inserts this many random bytes, from 1 to 65,535.
    Insert(u16),
}

/// How a dial fails.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DialFault {
    /// The connection is refused, as if the host were not listening.
    Refused,
    /// There is no route to the host.
    Unreachable,
    /// The dial gets no answer.
    Hanging,
    /// The connection is established and then reset, because the accept backlog is full.
    BacklogFull,
    /// The dial gets no answer because the host is behind a NAT. The host can still dial out.
    Nat,
}

/// How a crashed host restarts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Restart {
    /// With its previous identity and storage.
    Same,
    /// With a new identity and empty storage, at the same address.
    New,
}

impl Fault {
    /// Returns the kind of the fault.
    pub fn kind(&self) -> FaultKind {
        match self {
            Self::Stall { .. } => FaultKind::Stall,
            Self::Partition { .. } | Self::Isolate { .. } | Self::Split { .. } => FaultKind::Partition,
            Self::Pause { .. } | Self::Lockstep { .. } => FaultKind::Pause,
            Self::FailPoint { .. } => FaultKind::FailPoint,
            Self::UnevenLinks => FaultKind::UnevenLinks,
            Self::Aimed { kind, .. } | Self::Unhealed { kind, .. } | Self::Named { kind, .. } => *kind,
            Self::Reset { .. } => FaultKind::Reset,
            Self::Fin { .. } => FaultKind::Fin,
            Self::Tamper { how, .. } => how.kind(),
            Self::Dial { how, .. } => how.kind(),
            Self::Udp { how, .. } => how.kind(),
            Self::Path { how, .. } => how.kind(),
            Self::Crash { .. } => FaultKind::Crash,
            Self::Kill { .. } => FaultKind::Kill,
            Self::Terminate { .. } => FaultKind::Terminate,
            Self::Sleep { .. } => FaultKind::Sleep,
            Self::AtCall { fault, .. } => fault.kind(),
            Self::TornStore { .. } => FaultKind::TornStore,
            Self::ClockPause { .. } => FaultKind::ClockPause,
            Self::CalendarJump { .. } => FaultKind::CalendarJump,
            Self::ClockDrift { .. } => FaultKind::ClockDrift,
            Self::LateTimers { .. } => FaultKind::LateTimers,
            Self::SpuriousWakes { .. } => FaultKind::SpuriousWakes,
            Self::DiskFull { .. } => FaultKind::DiskFull,
            Self::SlowDisk { .. } => FaultKind::SlowDisk,
        }
    }

    /// Whether the fault is lasting rather than one-shot.
    pub fn lasts(&self) -> bool {
        self.kind() != FaultKind::DiskError
            && !matches!(
                self,
                Self::Reset { .. }
                    | Self::Fin { .. }
                    | Self::Tamper { .. }
                    | Self::CalendarJump { .. }
                    | Self::Named { lasts: false, .. }
                    | Self::Path { how: PathFault::RouterRestart, .. }
            )
    }

    /// Whether it waits for a call of one start of a program, which can come before the plan is played.
    pub(crate) fn counts_from_start(&self) -> bool {
        matches!(self, Self::AtCall { fault, .. } if fault.call.start.is_some())
    }

    /// Returns this fault [aimed](Self::Aimed) at its host's traffic, if it is one that can be.
    pub(crate) fn aimed(self, after: u16) -> Option<Self> {
        let (Self::Isolate { host }
        | Self::Pause { host }
        | Self::Kill { host }
        | Self::Terminate { host }
        | Self::Crash { host, restart: Restart::Same }) = self
        else {
            return None;
        };
        Some(Self::Aimed { host, kind: self.kind(), after, points: None })
    }

    /// Returns a copy of this fault for each of its points that `is_reached` accepts, with that point alone.
    pub(crate) fn by_point(self, is_reached: impl Fn(&str) -> bool) -> Vec<Self> {
        let named = |kind: SiteKind, points: Points| {
            let mut sites = kind.sites();
            sites.retain(|site| points.contains(site) && is_reached(site.name));
            sites.into_iter().map(Points::named)
        };
        match self {
            Self::FailPoint { points, percent } => {
                named(SiteKind::FailPoint, points).map(|points| Self::FailPoint { points, percent }).collect()
            }
            Self::Aimed { host, kind, after, points: Some(points) } => {
                let aimed = |points| Self::Aimed { host, kind, after, points: Some(points) };
                named(SiteKind::Sometimes, points).map(aimed).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns the plain fault that an aimed or an unhealed one plays. Other faults are returned as they are.
    pub fn unaimed(self) -> Self {
        let (Self::Aimed { host, kind, .. } | Self::Unhealed { host, kind }) = self else { return self };
        match kind {
            FaultKind::Partition => Self::Isolate { host },
            FaultKind::Pause => Self::Pause { host },
            FaultKind::Kill => Self::Kill { host },
            FaultKind::Terminate => Self::Terminate { host },
            _ => Self::Crash { host, restart: Restart::Same },
        }
    }

    /// Whether the fault holds back traffic from one host to another.
    pub fn cuts(&self, from: u32, to: u32) -> bool {
        let is_way = |one: &NonZeroU32, other: &NonZeroU32| (one.get(), other.get()) == (from, to);
        match self {
            Self::Stall { from, to } => is_way(from, to),
            Self::Partition { one, other } => is_way(one, other) || is_way(other, one),
            Self::Isolate { host } | Self::Sleep { host } => from != to && [from, to].contains(&host.get()),
            Self::Split { one, other, is_one_way } => {
                (one.contains(from) && other.contains(to)) || (!is_one_way && other.contains(from) && one.contains(to))
            }
            _ => false,
        }
    }

    /// Returns the faults that together split two sets of hosts: one fault, unless the sets are large and scattered.
    pub(crate) fn splits(one: &BTreeSet<NonZeroU32>, other: &BTreeSet<NonZeroU32>, is_one_way: bool) -> Vec<Self> {
        let others = Hosts::covering(other);
        let from = |one| others.iter().map(move |&other| Self::Split { one, other, is_one_way });
        Hosts::covering(one).into_iter().flat_map(from).collect()
    }

    /// Returns an error message if the fault can never have an effect with this `length`.
    pub(super) fn why_ineffective(&self, length: Duration) -> Option<&'static str> {
        match self {
            Self::CalendarJump { seconds: 0, .. } => Some("a jump of 0 seconds has no effect"),
            Self::ClockDrift { ppm: 0, .. } => Some("a drift of 0 ppm has no effect"),
            Self::Udp { how: UdpFault::Loss(0) | UdpFault::Repeat(0), .. } | Self::FailPoint { percent: 0, .. } => {
                Some("0 percent have no effect")
            }
            Self::Lockstep { every, .. } if every.as_millis() == 0 => Some("the period must be at least 1ms"),
            Self::Unhealed { .. } => {
                (!length.is_zero()).then_some("this fault outlasts the plan, so 'for' has no effect")
            }
            Self::LateTimers { by, .. } | Self::SlowDisk { by, .. } | Self::Udp { how: UdpFault::Reorder(by), .. }
                if by.is_zero() =>
            {
                Some("a delay of 0s has no effect")
            }
            // A crash has an effect even if the host restarts immediately.
            fault if fault.kind().ends_process() => None,
            fault if fault.lasts() && length.is_zero() => Some("this fault needs a duration, such as 'for 3s'"),
            _ => None,
        }
    }

    /// Iterates over the hosts that the fault names.
    pub fn hosts(&self) -> impl Iterator<Item = NonZeroU32> {
        let pair = |one, other: Option<NonZeroU32>| Vec::from_iter(std::iter::once(one).chain(other)).into_iter();
        let (one, other) = match *self {
            Self::Split { one, other, .. } => return Vec::from_iter(one.iter().chain(other.iter())).into_iter(),
            Self::Lockstep { hosts, .. } => return Vec::from_iter(hosts.iter()).into_iter(),
            Self::UnevenLinks | Self::FailPoint { .. } | Self::Named { .. } => return Vec::new().into_iter(),
            Self::Stall { from, to } | Self::Fin { from, to } | Self::Tamper { from, to, .. } => (from, Some(to)),
            Self::Partition { one, other } | Self::Reset { one, other, .. } => (one, Some(other)),
            Self::Dial { to, .. } => (to, None),
            Self::Crash { host, .. }
            | Self::TornStore { host, .. }
            | Self::Kill { host }
            | Self::Terminate { host }
            | Self::Sleep { host }
            | Self::AtCall { host, .. }
            | Self::ClockPause { host }
            | Self::CalendarJump { host, .. }
            | Self::ClockDrift { host, .. }
            | Self::LateTimers { host, .. }
            | Self::DiskFull { host }
            | Self::SlowDisk { host, .. }
            | Self::Isolate { host }
            | Self::Aimed { host, .. }
            | Self::Unhealed { host, .. }
            | Self::Pause { host }
            | Self::Udp { host, .. }
            | Self::Path { host, .. }
            | Self::SpuriousWakes { host } => (host, None),
        };
        pair(one, other)
    }
}

impl CallFault {
    pub(crate) fn kind(&self) -> FaultKind {
        match self.effect {
            Effect::StopAt(Stop::Kill) | Effect::StopAfter(Stop::Kill) => FaultKind::Kill,
            Effect::StopAt(_) => FaultKind::Crash,
            Effect::StopAfter(_) => FaultKind::TornStore,
            Effect::Error(_) => FaultKind::DiskError,
        }
    }
}

impl Tamper {
    pub(crate) fn kind(self) -> FaultKind {
        match self {
            Self::Flip => FaultKind::Flip,
            Self::Truncate(_) => FaultKind::Truncate,
            Self::Duplicate(_) => FaultKind::Duplicate,
            Self::Insert(_) => FaultKind::Insert,
        }
    }
}

impl DialFault {
    pub(crate) fn kind(self) -> FaultKind {
        match self {
            Self::Refused => FaultKind::DialRefused,
            Self::Unreachable => FaultKind::DialUnreachable,
            Self::Hanging => FaultKind::DialHanging,
            Self::BacklogFull => FaultKind::BacklogFull,
            Self::Nat => FaultKind::Nat,
        }
    }
}

impl UdpFault {
    pub(crate) fn kind(self) -> FaultKind {
        match self {
            Self::Loss(_) => FaultKind::Loss,
            Self::Repeat(_) => FaultKind::Repeat,
            Self::Reorder(_) => FaultKind::Reorder,
            Self::Mtu(_) => FaultKind::Mtu,
            Self::NewPorts => FaultKind::NewPorts,
        }
    }
}
