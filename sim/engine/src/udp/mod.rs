//! Simulates UDP. All hosts share one link, so multicast reaches every member of a group.
//!
//! A datagram takes the latency and the jitter of the link, so it can overtake another. It is lost if its direction is
//! cut or stalled, or a queue is full. Routers and faults decide when it is sent. Within a host it arrives at once.

mod faults;
mod inbox;
mod port;
mod socket;
mod switch;

pub use self::{
    inbox::{Datagram, Filter, Membership},
    port::UdpPort,
};
pub(crate) use self::{socket::SimUdpSocket, switch::Udp};
