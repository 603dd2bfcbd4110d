//! The values that a call accepts as an address.

use alloc::{
    format,
    string::{String, ToString},
};
use core::{
    fmt,
    net::{IpAddr, SocketAddr},
};

use super::{
    Multiaddr, Protocol,
    binding::Binding,
    notation::{self, Defaults},
};
use crate::PeerId;

/// An address as people type it, a [`Multiaddr`] or a socket address.
///
/// | text | meaning |
/// |---|---|
/// | `/ip4/192.0.2.1/tcp/4001` | that multiaddr |
/// | `192.0.2.1:4001`, `[2001:db8::1]:4001`, `example.com:4001` | TCP. A listener adds QUIC if the node has it |
/// | `tcp://HOST:PORT`, `quic://HOST:PORT` | only that transport |
/// | `ws://HOST/PATH`, `wss://HOST/PATH` | a WebSocket, by default on port 80 or 443 |
/// | `example.com` | port 4001 |
/// | `4001`, `:4001` | a peer on this machine, or a listener on all of its addresses |
///
/// `/p2p/PEER_ID` can follow each of them, and calls that dial a peer require it. `localhost` is `127.0.0.1`. Quotes and
/// white space around the text are ignored. Parse text from the network with [`str::parse`], which guesses nothing.
///
/// ```
/// use septa_core::ToMultiaddr;
///
/// let address = "quic://example.com:7".to_multiaddr().unwrap();
/// assert_eq!(address.to_string(), "/dns/example.com/udp/7/quic-v1");
/// ```
pub trait ToMultiaddr {
    /// Converts the value to the address of a peer. Names are not resolved.
    ///
    /// # Errors
    /// The text is no address, or holds several.
    fn to_multiaddr(&self) -> Result<Multiaddr, AddressError>;

    /// Converts the value to the sockets to listen on.
    #[doc(hidden)]
    fn to_binding(&self) -> Result<Binding, AddressError> {
        Ok(Binding::only(self.to_multiaddr()?))
    }

    /// Converts the value to an address that can be dialed, and returns the peer ID in which that address ends.
    ///
    /// The address can be that of a [carrier](notation::is_carrier), which only some nodes dial.
    #[doc(hidden)]
    fn to_peer(&self) -> Result<(PeerId, Multiaddr), AddressError> {
        let address = self.to_multiaddr()?;
        peer_to_dial(&address, &address)
    }
}

/// Returns the peer of an address that can be dialed, and the address to dial. An error names `typed`.
fn peer_to_dial(address: &Multiaddr, typed: &dyn fmt::Display) -> Result<(PeerId, Multiaddr), AddressError> {
    let error = |problem, advice| AddressError::new(&typed.to_string(), Some(problem), advice);
    let lacks_peer =
        || error("the peer ID is missing", format!("add the `peer_id()` of the peer, as in {address}/p2p/PEER_ID"));
    if notation::is_carrier(address) {
        return split_carrier(address).ok_or_else(lacks_peer);
    }

    let first_hop = address.relay_addr().unwrap_or_else(|| address.clone());
    match (first_hop.location(), address.peer_id()) {
        (None, _) if address.is_circuit() => {
            Err(error("its relay cannot be dialed", "write HOST:PORT/p2p/RELAY_ID/p2p-circuit/p2p/PEER_ID".into()))
        }
        (None, peer) => {
            let missing = if peer.is_none() { "/p2p/PEER_ID" } else { "" };
            Err(error("it cannot be dialed", format!("{}{missing}", notation::for_transport(address))))
        }
        (Some(location), _) if location.port == 0 => {
            Err(error("port 0 cannot be dialed", "use the address that `bind` has returned to the peer".into()))
        }
        (Some(_), None) => Err(lacks_peer()),
        (Some(_), Some(peer)) => Ok((peer, address.clone())),
    }
}

/// Returns the peer of a carrier's address. The path of a Unix socket takes up the rest of the text, so the ID is cut off.
fn split_carrier(address: &Multiaddr) -> Option<(PeerId, Multiaddr)> {
    if let Some(peer) = address.peer_id() {
        return Some((peer, address.clone()));
    }

    let Some(Protocol::Unix(path)) = address.protocols().next() else { return None };
    let (path, peer) = path.rsplit_once("/p2p/")?;
    Some((peer.parse().ok()?, Multiaddr::from_protocols([Protocol::Unix(path)]).ok()?))
}

impl ToMultiaddr for Multiaddr {
    fn to_multiaddr(&self) -> Result<Multiaddr, AddressError> {
        Ok(self.clone())
    }
}

/// Names a peer without a place. That is enough to open a stream to a peer that the node already knows.
impl ToMultiaddr for PeerId {
    fn to_multiaddr(&self) -> Result<Multiaddr, AddressError> {
        format!("/p2p/{self}").to_multiaddr()
    }
}

impl ToMultiaddr for str {
    fn to_multiaddr(&self) -> Result<Multiaddr, AddressError> {
        if let Ok(peer) = self.trim().parse::<PeerId>() {
            return peer.to_multiaddr();
        }

        notation::parse(self, Defaults::PEER).map_err(|error| {
            let last_id = self.rsplit_once("/p2p/").and_then(|(_, rest)| rest.split(['/', ' ', '"', '\'']).next());
            if last_id.is_some_and(|id| id.trim().parse::<PeerId>().is_err()) {
                let advice = "copy the whole address that the peer has printed, and nothing after it".into();
                return AddressError::new(self, Some("the peer ID is cut off or mistyped"), advice);
            }
            error
        })
    }

    fn to_binding(&self) -> Result<Binding, AddressError> {
        notation::to_listen(self)
    }

    fn to_peer(&self) -> Result<(PeerId, Multiaddr), AddressError> {
        let address = self.to_multiaddr()?;
        peer_to_dial(&address, &self)
    }
}

impl ToMultiaddr for String {
    fn to_multiaddr(&self) -> Result<Multiaddr, AddressError> {
        self.as_str().to_multiaddr()
    }

    fn to_binding(&self) -> Result<Binding, AddressError> {
        self.as_str().to_binding()
    }

    fn to_peer(&self) -> Result<(PeerId, Multiaddr), AddressError> {
        self.as_str().to_peer()
    }
}

impl ToMultiaddr for SocketAddr {
    fn to_multiaddr(&self) -> Result<Multiaddr, AddressError> {
        Ok(Multiaddr::from_socket_addr(*self))
    }

    fn to_binding(&self) -> Result<Binding, AddressError> {
        Ok(Binding { address: self.to_multiaddr()?, adds_quic: true, adds_ipv6: false })
    }
}

impl ToMultiaddr for (IpAddr, u16) {
    fn to_multiaddr(&self) -> Result<Multiaddr, AddressError> {
        SocketAddr::from(*self).to_multiaddr()
    }

    fn to_binding(&self) -> Result<Binding, AddressError> {
        SocketAddr::from(*self).to_binding()
    }
}

impl<T: ToMultiaddr + ?Sized> ToMultiaddr for &T {
    fn to_multiaddr(&self) -> Result<Multiaddr, AddressError> {
        T::to_multiaddr(self)
    }

    fn to_binding(&self) -> Result<Binding, AddressError> {
        T::to_binding(self)
    }

    fn to_peer(&self) -> Result<(PeerId, Multiaddr), AddressError> {
        T::to_peer(self)
    }
}

/// An address cannot be used. The message quotes it, and tells what to write instead.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub struct AddressError {
    text: String,
    /// `None` if the advice makes it obvious.
    problem: Option<String>,
    advice: String,
}

impl AddressError {
    pub(super) fn new(text: &str, problem: Option<&str>, advice: String) -> Self {
        // The advice repeats parts of the text, which must not control a terminal.
        let advice = advice.replace(char::is_control, "\u{fffd}");
        Self { text: text.into(), problem: problem.map(String::from), advice }
    }

    /// Returns the problem and the advice, without the address.
    #[doc(hidden)]
    pub fn into_explanation(self) -> String {
        match self.problem {
            Some(problem) => format!("{problem}; {}", self.advice),
            None => self.advice,
        }
    }
}

impl fmt::Display for AddressError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot use the address {:?}", self.text)?;
        if let Some(problem) = &self.problem {
            write!(f, ": {problem}")?;
        }
        write!(f, "; {}", self.advice)
    }
}

crate::error_codes!(AddressError {
    Self { .. } => ("invalid_address", false),
});

crate::error_hints!(AddressError {
    Self { advice, .. } => advice,
});
