//! The events of a run.

use std::{fmt, io, net::SocketAddr, path::Path};

use crate::{
    ids::{HostId, TaskId},
    plan::{Fault, FaultKind},
    report::Level,
};

/// Something that happened in a simulation.
///
/// The socket of a dialer has an even number, and the socket at the other end has the next one.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Event<'e> {
    /// A host was added, and is up.
    Host { name: &'e str },
    /// A host starts its program, after `life` crashes.
    Boot { host: HostId, life: u32 },
    /// A host crashes. Its tasks and sockets are dropped after this event.
    Crash { host: HostId },
    /// The process of a host ends, but the host keeps its power. Its tasks and sockets are dropped after this event.
    Stopped { host: HostId, how: &'e str },
    /// A task is about to be polled. Its host and name are only looked up for an export.
    Polled { task: TaskId, description: Option<(HostId, &'e str)> },
    /// An alarm wakes a task.
    Alarm { host: HostId, is_late: bool },
    /// A timer of a host reported its expiry.
    TimerExpired,
    /// A dial failed.
    DialFailed { dialer: HostId, remote: SocketAddr, why: io::ErrorKind, is_plain: bool },
    /// A connection was made. The socket and the first port are the dialer's.
    Connected { socket: u64, dialer: HostId, listener: HostId, ports: [u16; 2], is_plain: bool },
    /// A socket accepted `bytes` to send. If a fault changed them, `tampered` is sent instead.
    Sent { socket: u64, bytes: &'e [u8], tampered: Option<&'e [u8]> },
    /// A socket will never send these bytes of a write, because its connection has failed.
    Unsent { socket: u64, bytes: &'e [u8] },
    /// Bytes were read from a socket; 0 means EOF.
    Read { socket: u64, count: usize },
    /// A read or a write failed.
    Failed { socket: u64, why: io::ErrorKind, is_write: bool },
    /// A socket shut down its write half.
    Ended { socket: u64 },
    /// A socket was closed, with or without unread input.
    Closed { socket: u64, has_unread: bool },
    /// A host sent a datagram, which may be lost.
    Datagram { host: HostId, from: SocketAddr, to: SocketAddr, bytes: &'e [u8] },
    /// An operation changed a host's disk, or failed to.
    Disk { host: HostId, operation: fmt::Arguments<'e>, error: Option<io::ErrorKind> },
    /// A crash damaged a file, or undid a change of its name.
    DiskLoss { host: HostId, path: &'e Path, how: &'static str },
    /// A fault begins. Its effects follow this event.
    FaultBegins { fault: Fault },
    /// A fault is about to end. The effects of that, such as a restart, follow this event.
    FaultEnding { fault: Fault },
    /// A fault has ended, and the effects of that were emitted.
    FaultEnded { fault: Fault },
    /// A fault had an effect between two hosts, or on one host if both are the same.
    Fired { kind: FaultKind, from: HostId, to: HostId },
    /// All faults have ended.
    Healed,
    /// A program wrote to its journal.
    Note { host: HostId, text: &'e str },
    /// A program logged a line. It is not hashed, since the log level must not change a run.
    Log { host: HostId, level: Level, text: &'e str },
}
