//! Logs the events of a node.

use super::{Event, FailedAttempt};
use crate::{log, logging::or_unknown};

pub(super) fn log_event(event: &Event) {
    match event {
        Event::Opened { peer, endpoints, .. } => {
            log!(DEBUG, "connection opened", peer = peer, remote = endpoints.remote);
        }
        Event::Closed { peer, was_open, reason, .. } => {
            log!(DEBUG, "connection closed", peer = or_unknown(peer.as_ref()), was_open = was_open, reason = reason);
        }
        Event::Denied { peer, remote, reason } => {
            log!(DEBUG, "connection denied", peer = or_unknown(peer.as_ref()), remote = remote, reason = reason);
        }
        Event::DialFailed { attempts, .. } => log_attempts(attempts),
        Event::AddrDialed { outcome, .. } => log_attempts(&outcome.failed),
        // Logged where its cause is known.
        Event::Banned { .. } => {}
        Event::Unbanned { ban } => log!(INFO, "ban ended", subject = ban.subject),
        Event::AddrRefused { peer, addr, error } => {
            log!(WARN, "address refused", peer = peer, addr = addr, reason = error);
        }
        Event::LimitReached { name } => log!(WARN, "limit reached", limit = name),
        Event::PathChanged { peer, path, .. } => log!(DEBUG, "path changed", peer = peer, path = path),
        Event::StaysRelayed { peer, circuit } => log!(DEBUG, "stays relayed", peer = peer, relay = circuit.relay),
        Event::Woke => log!(INFO, "woke from sleep"),
        Event::Searching { peer } => log!(DEBUG, "searching", peer = peer),
        // No warning, because a peer can cause this with each stream.
        Event::Undelivered(report) => log!(DEBUG, "undelivered", report = report),
        // A state follows from the events above. The others are emitted by drivers.
        Event::State { .. }
        | Event::HandshakeFailed { .. }
        | Event::Failing { .. }
        | Event::Recovered { .. }
        | Event::Undecodable { .. }
        | Event::HandlerFailed { .. }
        | Event::Unread { .. }
        | Event::MessageTooLong { .. } => {}
    }
}

fn log_attempts(attempts: &[FailedAttempt]) {
    for FailedAttempt { addr, why } in attempts {
        log!(DEBUG, "dial failed", addr = addr, reason = why);
    }
}
