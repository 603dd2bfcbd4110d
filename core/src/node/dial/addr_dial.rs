//! The state of a dial of an address.

use alloc::vec::Vec;

use super::race::Dial;
use crate::{Multiaddr, PeerId, node::Scope};

#[derive(Debug)]
pub(crate) struct AddrDial {
    pub(crate) addr: Multiaddr,
    pub(crate) scope: Scope,
    pub(crate) dial: Dial,
    /// The key in the queue of the `Dialer`.
    pub(crate) queued: Option<u64>,
    pub(super) reached: Vec<PeerId>,
}
