//! The dials that pass routers or begin at a chosen port, and their connections. No two can have the same ports.

use std::{collections::BTreeMap, net::SocketAddr, sync::Weak, task::Waker};

use super::topology::Inner;
use crate::socket::{Endpoint, Wire};

/// A port of a host, and the address at the other end as that host sees it.
pub(super) type Tuple = (Inner, SocketAddr);

#[derive(Default)]
pub(crate) struct Sockets {
    pub(super) dialing: BTreeMap<Tuple, Dialing>,
    pub(super) connected: BTreeMap<Tuple, Weak<Wire>>,
}

#[derive(Default)]
pub(super) struct Dialing {
    /// The connection that the other end's request has made.
    pub(super) socket: Option<Endpoint>,
    pub(super) waker: Option<Waker>,
}
