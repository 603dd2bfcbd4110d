//! Plain sockets: TCP and UDP with the behaviour of Linux, for the programs that `septa-sim-tokio` runs.
//!
//! Nothing here blocks: a call that would fails with `WouldBlock`. Each socket has one waker, which is woken when its
//! readiness may have changed. It is woken again only after the readiness was asked for.

mod liveness;
mod port;
mod stack;
mod stream;

pub use self::{
    liveness::{KeepAlive, Timeouts},
    port::{Dial, TcpPort},
    stack::Stack,
    stream::{Connection, Readiness, Stream},
};
pub use crate::{
    binding::Binding,
    udp::{Datagram, Filter, Membership, UdpPort},
};
