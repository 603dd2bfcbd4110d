//! The addresses that the machine has, and those that it has just lost.

use alloc::vec::Vec;
use core::net::IpAddr;

use crate::{Instant, collections::OrdMap};

/// The addresses of the machine.
#[derive(Debug)]
pub(crate) struct Interfaces {
    pub(super) listed: Vec<IpAddr>,
    /// Addresses that were listed and are gone, while a connection uses them, with the end of their grace period.
    pub(super) missing: OrdMap<IpAddr, Instant>,
}
