//! The hash of a run.

use std::{
    fmt,
    sync::{Mutex, PoisonError},
};

use septa_core::Instant;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::event::Event;

/// The hash of a run. It is equal for runs with the same events at the same times in the same order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TraceHash([u8; 32]);

impl TraceHash {
    pub(crate) const UNKNOWN: Self = Self([0; 32]);

    /// Returns the SHA-256 digest.
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

/// In hexadecimal, as `septa sim --json` prints it.
impl fmt::Display for TraceHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for TraceHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The tag of an entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    /// A task runs.
    Run = 1,
    /// A socket sends; the bytes are those on the wire.
    Send = 2,
    /// A socket is shut down or closed.
    End = 3,
    /// A host starts.
    Boot = 4,
    /// A host crashes.
    Crash = 5,
    /// A fault begins.
    Fault = 6,
    /// A fault ends.
    FaultEnd = 7,
    /// A program writes to its journal.
    Note = 8,
    /// A dial ends, with the number of a connection or with an error.
    Dial = 9,
    /// A socket reads a number of bytes.
    Read = 10,
    /// A read (0) or a write (1) fails.
    Fail = 11,
    /// A host sends a datagram: one entry for its addresses, one for its bytes.
    Datagram = 12,
}

/// SHA-256 over all entries in order. Each entry has a kind and a length, so the encoding is unambiguous.
pub(crate) struct Trace(Mutex<Sha256>);

impl Trace {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(Sha256::new()))
    }

    pub(crate) fn value(&self) -> TraceHash {
        TraceHash(self.lock(|hash| hash.clone().finalize()).into())
    }

    /// Hashes an event. Any change to this encoding changes the golden hashes.
    #[inline(always)]
    pub(crate) fn add(&self, now: Instant, event: Event<'_>) {
        match event {
            Event::Polled { task, .. } => self.record(Kind::Run, now, task.into(), &[]),
            Event::Sent { socket, bytes, tampered } => self.record(Kind::Send, now, socket, tampered.unwrap_or(bytes)),
            Event::Read { socket, count } => self.count(Kind::Read, now, socket, count as u64),
            Event::Failed { socket, is_write, .. } => self.count(Kind::Fail, now, socket, is_write.into()),
            Event::Ended { socket } => self.record(Kind::End, now, socket, &[]),
            Event::Closed { socket, has_unread } => self.record(Kind::End, now, socket, &[has_unread.into()]),
            Event::Boot { host, life } => self.record(Kind::Boot, now, host.into(), &life.to_be_bytes()),
            Event::Crash { host } => self.record(Kind::Crash, now, host.into(), &[]),
            Event::Stopped { host, .. } => self.record(Kind::Crash, now, host.into(), b"process"),
            Event::FaultBegins { fault } => self.record(Kind::Fault, now, 0, fault.to_string().as_bytes()),
            Event::FaultEnding { fault } => self.record(Kind::FaultEnd, now, 0, fault.to_string().as_bytes()),
            Event::Note { host, text } => self.record(Kind::Note, now, host.into(), text.as_bytes()),
            Event::DialFailed { dialer, remote, why, .. } => {
                self.record(Kind::Dial, now, dialer.into(), format!("{remote} {why:?}").as_bytes());
            }
            Event::Connected { socket, dialer, listener, ports: [local, remote], .. } => {
                let numbers = [socket, dialer.into(), listener.into(), local.into(), remote.into()];
                self.record(Kind::Dial, now, dialer.into(), numbers.map(u64::to_be_bytes).as_flattened());
            }
            Event::Datagram { host, from, to, bytes } => {
                self.record(Kind::Datagram, now, host.into(), format!("{from} {to}").as_bytes());
                self.record(Kind::Datagram, now, host.into(), bytes);
            }
            Event::Host { .. }
            | Event::Alarm { .. }
            | Event::TimerExpired
            | Event::Unsent { .. }
            | Event::Disk { .. }
            | Event::DiskLoss { .. }
            | Event::FaultEnded { .. }
            | Event::Fired { .. }
            | Event::Log { .. }
            | Event::Healed => {}
        }
    }

    fn record(&self, kind: Kind, now: Instant, subject: u64, bytes: &[u8]) {
        let head = head(kind, now, subject, bytes.len() as u64);
        self.lock(|hash| {
            hash.update(head);
            hash.update(bytes);
        });
    }

    /// Adds a frequent entry cheaply, with a number in place of the length. Its kind shows that no bytes follow.
    fn count(&self, kind: Kind, now: Instant, subject: u64, count: u64) {
        let head = head(kind, now, subject, count);
        self.lock(|hash| hash.update(head));
    }

    fn lock<T>(&self, f: impl FnOnce(&mut Sha256) -> T) -> T {
        f(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

fn head(kind: Kind, now: Instant, subject: u64, length: u64) -> [u8; 25] {
    let mut head = [0; 25];
    head[0] = kind as u8;
    for (place, value) in head[1..].as_chunks_mut().0.iter_mut().zip([now.as_nanos(), subject, length]) {
        *place = value.to_be_bytes();
    }
    head
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trace(entries: &[(Kind, u64, u64, &[u8])]) -> TraceHash {
        let trace = Trace::new();
        for (kind, nanos, subject, bytes) in entries {
            trace.record(*kind, Instant::from_nanos(*nanos), *subject, bytes);
        }
        trace.value()
    }

    #[test]
    fn each_part_of_an_entry_and_their_order_matter() {
        let whole = trace(&[(Kind::Send, 7, 1, b"ab"), (Kind::Send, 7, 1, b"c")]);
        let others = [
            trace(&[]),
            trace(&[(Kind::Send, 7, 1, b"ab")]),
            trace(&[(Kind::Send, 7, 1, b"a"), (Kind::Send, 7, 1, b"bc")]),
            trace(&[(Kind::Send, 7, 1, b"c"), (Kind::Send, 7, 1, b"ab")]),
            trace(&[(Kind::Send, 8, 1, b"ab"), (Kind::Send, 7, 1, b"c")]),
            trace(&[(Kind::Send, 7, 2, b"ab"), (Kind::Send, 7, 1, b"c")]),
            trace(&[(Kind::End, 7, 1, b"ab"), (Kind::Send, 7, 1, b"c")]),
        ];
        assert!(others.iter().all(|other| *other != whole));
        assert_eq!(whole, trace(&[(Kind::Send, 7, 1, b"ab"), (Kind::Send, 7, 1, b"c")]));
    }

    /// The trace is plain SHA-256, so other tools can compute it.
    #[test]
    fn nothing_has_the_hash_of_nothing() {
        let nothing = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
        assert_eq!(trace(&[]).to_string(), nothing);
    }
}
