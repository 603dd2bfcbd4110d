//! Detects the protocol at the other end of a transport if it is not libp2p.

use core::fmt;

/// The protocol that the other end speaks, detected by its first bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Foreign {
    /// HTTP, as a client or a server.
    Http,
    /// TLS, as a client or a server. libp2p over TLS and TCP starts with multistream-select, too.
    Tls,
    /// SSH.
    Ssh,
    /// An unknown protocol. Nodes of a private network (`swarm.key`) send bytes that look random.
    Unknown,
}

impl fmt::Display for Foreign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Http => "not libp2p: the other end speaks HTTP",
            Self::Tls => "not libp2p: the other end speaks TLS",
            Self::Ssh => "not libp2p: the other end speaks SSH",
            Self::Unknown => "not libp2p, or a private network whose swarm key this node lacks",
        })?;
        if let Some(hint) = self.hint() {
            write!(f, "; {hint}")?;
        }
        Ok(())
    }
}

crate::error_hints!(Foreign {
    Self::Http => "check the port, or use /ws for a WebSocket",
    Self::Tls => "check the port, or use /tls/ws for a WebSocket",
    Self::Ssh => "check the port",
    Self::Unknown => "check the port, or give both ends the same swarm.key",
});

/// The start of multistream-select, and therefore of everything that libp2p sends over TCP.
const LIBP2P: [u8; 4] = *b"\x13/mu";

/// The first bytes received over a transport, kept to detect the protocol.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FirstBytes {
    bytes: [u8; 4],
    len: usize,
}

impl FirstBytes {
    /// Copies the bytes that are still missing from the front of `data`.
    pub(crate) fn take(&mut self, data: &[u8]) {
        for (to, from) in self.bytes.iter_mut().skip(self.len).zip(data) {
            *to = *from;
            self.len = self.len.saturating_add(1);
        }
    }

    /// Whether the bytes so far are not libp2p, but are too few to identify the protocol.
    pub(crate) fn is_doubtful(&self) -> bool {
        self.len < self.bytes.len() && !LIBP2P.starts_with(self.bytes.get(..self.len).unwrap_or_default())
    }

    /// Returns the protocol of the other end, once all bytes have arrived and unless it is libp2p.
    pub(crate) fn foreign(&self) -> Option<Foreign> {
        let is_known = self.len == self.bytes.len() && self.bytes != LIBP2P;
        is_known.then(|| classify(&self.bytes))
    }
}

fn classify(bytes: &[u8; 4]) -> Foreign {
    match bytes {
        b"HTTP" | b"GET " | b"HEAD" | b"POST" | b"PUT " | b"OPTI" | b"CONN" | b"PRI " => Foreign::Http,
        b"SSH-" => Foreign::Ssh,
        // A handshake or an alert of any version since SSL 3.
        [0x15 | 0x16, 3, 0..=4, _] => Foreign::Tls,
        _ => Foreign::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(data: &[u8]) -> Option<Foreign> {
        let mut whole = FirstBytes::default();
        whole.take(data);
        let mut cut = FirstBytes::default();
        data.chunks(1).for_each(|byte| cut.take(byte));
        assert_eq!(whole.foreign(), cut.foreign());
        whole.foreign()
    }

    #[test]
    fn what_else_listens_or_dials_is_named() {
        assert_eq!(told(b"\x13/multistream/1.0.0\n"), None);
        assert_eq!(told(b"HTTP/1.1 400 Bad Request\r\n"), Some(Foreign::Http));
        assert_eq!(told(b"GET / HTTP/1.1\r\n"), Some(Foreign::Http));
        assert_eq!(told(b"SSH-2.0-OpenSSH_9.6\r\n"), Some(Foreign::Ssh));
        assert_eq!(told(&[0x16, 3, 1, 2, 0, 1]), Some(Foreign::Tls));
        assert_eq!(told(&[0x15, 3, 3, 0, 2, 2, 70]), Some(Foreign::Tls));
        assert_eq!(told(&[0x9c, 0x13, 0x2f, 0x6d, 0x75]), Some(Foreign::Unknown));
        assert_eq!(told(b"SSH"), None, "not yet");
    }
}
