//! Converts errors of the operating system to those of this crate.

use std::{io, net::SocketAddr};

use septa_core::{Multiaddr, multiaddr::Transport};

use super::ListenError;
use crate::system_error::{classify, describe, explain, hint, with_hint, words};

impl ListenError {
    /// Whether the QUIC listener at `address` has found its UDP port taken.
    pub(crate) fn is_taken_udp_port(&self, address: &Multiaddr) -> bool {
        address.transport() == Some(Transport::Quic) && matches!(self, Self::Io { kind: io::ErrorKind::AddrInUse, .. })
    }

    /// Describes why the extra listener at `address` was left out.
    pub(crate) fn describe_skipped(&self, address: &Multiaddr) -> String {
        if self.is_taken_udp_port(address) {
            return "the UDP port is in use; QUIC is added if that ends within 10 minutes".to_owned();
        }
        self.to_string()
    }

    pub(crate) fn of_system(addr: SocketAddr, error: &io::Error) -> Self {
        classify(error).map_or_else(|cause| Self::System { addr, cause }, |kind| Self::Io { addr, kind })
    }
}

pub(super) type Hints = &'static [(io::ErrorKind, &'static str)];

pub(super) const LISTEN_HINTS: Hints = &[
    (io::ErrorKind::AddrInUse, "choose another port, or 0 for any free one"),
    (io::ErrorKind::AddrNotAvailable, "this machine does not have the address"),
    (io::ErrorKind::PermissionDenied, "use a port above 1023"),
];

const CONNECT_HINTS: Hints = &[
    (io::ErrorKind::ConnectionRefused, "no program listens on that port, or a firewall refuses"),
    (io::ErrorKind::PermissionDenied, "a firewall on this machine forbids it"),
    (io::ErrorKind::NetworkUnreachable, "this machine has no route there: check its network"),
    (io::ErrorKind::HostUnreachable, "the machine is off or not on the network"),
    (io::ErrorKind::AddrNotAvailable, "this machine has no address or no free port to connect from"),
];

/// Describes why connecting failed, with a hint on what to try if there is one.
pub(crate) fn explain_connect(error: &io::Error) -> String {
    match find_hint(error.kind(), CONNECT_HINTS) {
        None => explain(error),
        hint => with_hint(words(error), hint),
    }
}

pub(super) fn describe_with(kind: io::ErrorKind, hints: Hints) -> String {
    match find_hint(kind, hints) {
        None => describe(kind),
        hint => with_hint(kind.to_string(), hint),
    }
}

/// Returns the hint that [`describe_with`] shows.
pub(super) fn hint_with(kind: io::ErrorKind, hints: Hints) -> Option<&'static str> {
    find_hint(kind, hints).or(hint(kind))
}

fn find_hint(kind: io::ErrorKind, hints: Hints) -> Option<&'static str> {
    hints.iter().find(|(of, _)| *of == kind).map(|(_, hint)| *hint)
}
