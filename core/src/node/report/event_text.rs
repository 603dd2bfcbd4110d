//! Puts the events of a node into words.

use alloc::string::ToString;
use core::fmt;

use crate::{
    logging::{Escaped, or_unknown},
    node::{Event, FailedAttempt},
};

/// One line for people, without control characters. Its wording can change in any release.
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Escaped(&Sentence(self).to_string()).fmt(f)
    }
}

struct Sentence<'a>(&'a Event);

impl fmt::Display for Sentence<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Event::State { peer, state } => write!(f, "the state of {peer} is {state:?}"),
            Event::Opened { peer, endpoints, .. } => write!(f, "connected to {peer} at {}", endpoints.remote),
            Event::Closed { peer, reason, .. } => {
                write!(f, "a connection to {} has closed: {reason}", or_unknown(peer.as_ref()))
            }
            Event::HandshakeFailed { remote, reason, .. } => {
                write!(f, "the handshake with {remote} has failed: {reason}")
            }
            Event::Denied { peer, remote, reason } => {
                write!(f, "denied {} at {remote}: {reason}", or_unknown(peer.as_ref()))
            }
            Event::Banned { ban } => write!(f, "banned {}: {}", ban.subject, ban.reason),
            Event::Unbanned { ban } => write!(f, "the ban of {} has ended", ban.subject),
            Event::DialFailed { peer, attempts, .. } => {
                write!(f, "cannot connect to {peer}")?;
                write_attempts(f, attempts)
            }
            Event::AddrDialed { outcome, .. } => {
                write!(f, "peers reached at {}: {}", outcome.addr, outcome.reached.len())?;
                write_attempts(f, &outcome.failed)
            }
            Event::AddrRefused { peer, addr, error } => write!(f, "the address {addr} of {peer} is not used: {error}"),
            Event::LimitReached { name } => write!(f, "a limit is reached: {name}"),
            Event::Failing { component, cause } => write!(f, "{component} is failing: {cause}"),
            Event::Recovered { component } => write!(f, "{component} works again"),
            Event::MessageTooLong { peer, protocol, max_len, .. } => {
                write!(f, "a message of {peer} on {protocol} has more than {max_len} bytes")
            }
            Event::PathChanged { peer, path, .. } => write!(f, "the path to {peer} is now {path}"),
            Event::StaysRelayed { peer, circuit } => write!(f, "{peer} stays relayed by {}", circuit.relay),
            Event::Undelivered(report) => report.fmt(f),
            Event::Undecodable { peer, protocol, error } => {
                write!(f, "a message of {peer} on {protocol} cannot be decoded from {error}")
            }
            Event::HandlerFailed { peer, protocol, error } => {
                write!(f, "the handler of {protocol} has failed for {peer}: {error}")
            }
            Event::Unread { peer, protocol } => write!(f, "data from {peer} on {protocol} was dropped unread"),
            Event::Woke => f.write_str("this machine has slept"),
            Event::Searching { peer } => write!(f, "searching for the addresses of {peer}"),
        }
    }
}

fn write_attempts(f: &mut fmt::Formatter<'_>, attempts: &[FailedAttempt]) -> fmt::Result {
    attempts.iter().try_for_each(|FailedAttempt { addr, why }| write!(f, "; {addr}: {why}"))
}
