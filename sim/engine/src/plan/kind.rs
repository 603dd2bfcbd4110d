//! The kinds by which faults are drawn and counted.

use serde::{Deserialize, Serialize};

#[cfg(doc)]
use super::{DialFault, Fault, PathFault, Tamper, UdpFault};

/// The kind of a fault, without its hosts or time. Faults are counted by kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum FaultKind {
    /// [`Fault::Stall`].
    Stall,
    /// [`Fault::Partition`], [`Fault::Isolate`] and [`Fault::Split`].
    Partition,
    /// [`Fault::Reset`].
    Reset,
    /// [`Fault::Fin`].
    Fin,
    /// [`Tamper::Flip`].
    Flip,
    /// [`Tamper::Truncate`].
    Truncate,
    /// [`Tamper::Duplicate`].
    Duplicate,
    /// [`Tamper::Insert`].
    Insert,
    /// [`DialFault::Refused`].
    DialRefused,
    /// [`DialFault::Unreachable`].
    DialUnreachable,
    /// [`DialFault::Hanging`].
    DialHanging,
    /// [`DialFault::BacklogFull`].
    BacklogFull,
    /// [`DialFault::Nat`].
    Nat,
    /// [`Fault::Crash`].
    Crash,
    /// [`Fault::TornStore`].
    TornStore,
    /// [`Fault::ClockPause`].
    ClockPause,
    /// [`Fault::CalendarJump`].
    CalendarJump,
    /// [`Fault::ClockDrift`].
    ClockDrift,
    /// [`Fault::LateTimers`].
    LateTimers,
    /// [`Fault::SpuriousWakes`].
    SpuriousWakes,
    /// [`Fault::DiskFull`].
    DiskFull,
    /// [`Fault::SlowDisk`].
    SlowDisk,
    /// [`Fault::Pause`] and [`Fault::Lockstep`].
    Pause,
    /// [`Fault::UnevenLinks`]. A menu with [`links`](crate::Menu::links) draws it.
    UnevenLinks,
    /// In a menu: crashes after which a host always has its identity and its disk. They count as [`Crash`](Self::Crash).
    Reboot,
    /// [`UdpFault::Loss`].
    Loss,
    /// [`UdpFault::Repeat`].
    Repeat,
    /// [`UdpFault::Reorder`].
    Reorder,
    /// [`UdpFault::Mtu`].
    Mtu,
    /// [`UdpFault::NewPorts`].
    NewPorts,
    /// [`Fault::FailPoint`].
    FailPoint,
    /// [`PathFault::BlockUdp`].
    BlockUdp,
    /// [`PathFault::BlockTcp`].
    BlockTcp,
    /// [`PathFault::NewIp`].
    NewIp,
    /// [`PathFault::ExtraIp`].
    ExtraIp,
    /// [`PathFault::RouterRestart`].
    RouterRestart,
    /// [`PathFault::SlowLink`].
    SlowLink,
    /// [`Fault::Kill`].
    Kill,
    /// [`Fault::Terminate`].
    Terminate,
    /// [`Fault::Sleep`].
    Sleep,
    /// An error of a read, a write or a sync; see [`Fault::AtCall`]. No default menu has it.
    DiskError,
}

impl FaultKind {
    /// The kinds from `Stall` to `SpuriousWakes`. Its length is part of its type, so it lacks the later ones.
    pub const ALL: [Self; 20] = [
        Self::Stall,
        Self::Partition,
        Self::Reset,
        Self::Fin,
        Self::Flip,
        Self::Truncate,
        Self::Duplicate,
        Self::Insert,
        Self::DialRefused,
        Self::DialUnreachable,
        Self::DialHanging,
        Self::BacklogFull,
        Self::Nat,
        Self::Crash,
        Self::TornStore,
        Self::ClockPause,
        Self::CalendarJump,
        Self::ClockDrift,
        Self::LateTimers,
        Self::SpuriousWakes,
    ];

    /// The kinds that affect only datagrams.
    pub(crate) const UDP: [Self; 5] = [Self::Loss, Self::Repeat, Self::Reorder, Self::Mtu, Self::NewPorts];

    /// Returns the kinds of [`PathFault`], which the standard menu lacks.
    pub fn paths() -> Vec<Self> {
        vec![Self::BlockUdp, Self::BlockTcp, Self::NewIp, Self::ExtraIp, Self::RouterRestart, Self::SlowLink]
    }

    /// Whether the program of its host has to start again.
    pub(crate) fn ends_process(self) -> bool {
        matches!(self, Self::Crash | Self::Reboot | Self::TornStore | Self::Kill | Self::Terminate)
    }

    /// Whether it affects only TCP.
    pub(crate) fn is_of_tcp(self) -> bool {
        (Self::Reset..=Self::Nat).contains(&self)
    }
}
