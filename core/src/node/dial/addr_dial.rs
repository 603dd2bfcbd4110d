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
    /// Whether the application has asked for it, and not only a machine.
    pub(super) is_sought: bool,
    pub(super) reached: Vec<PeerId>,
}
