//! Components of a node that can fail while the rest keeps running.

use core::fmt;

use crate::Multiaddr;

/// A component that depends on the operating system; see [`Event::Failing`](super::Event::Failing).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum Component {
    /// The listener on this address, which ends with the id of the node.
    Listener(Multiaddr),
    /// The storage of the address book and the bans.
    Storage,
}

impl fmt::Display for Component {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Listener(addr) => write!(f, "the listener on {addr}"),
            Self::Storage => f.write_str("the storage"),
        }
    }
}
