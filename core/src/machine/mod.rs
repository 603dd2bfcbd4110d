//! The contract for protocols: pure state machines that exchange whole messages with peers.
//!
//! A machine implements [`Protocol`] and one of three forms:
//!
//! | form | streams | suits |
//! |---|---|---|
//! | [`Machine`] | one in each direction, for as long as the peer is connected | gossip, membership |
//! | [`Exchange`] | one for each request and its response | request-response: lookups, content |
//! | [`Dialogue`] | one for each dialogue; it can be handed over as raw bytes | relays, hole punching |
//!
//! A machine sees no connections or streams, so it runs unchanged in all of these:
//!
//! | where | with |
//! |---|---|
//! | an async runtime or the simulator | `Node::run` of `septa-driver` |
//! | your own event loop | [`Host::run`](crate::Host::run) |
//! | a test with thousands of nodes | `testing::swarm::Swarm` |
//! | a fuzzer | `testing::fuzz::Fuzzer` |
//!
//! On the wire, each message follows its length as a varint, as in most libp2p protocols.

mod buffers;
mod carrier;
mod command;
mod dialogue;
mod exchange;
mod forward;
mod inbound_limits;
mod limits;
mod messages;
mod protocol;
#[cfg(test)]
mod tests;
mod transport;

pub use buffers::Buffers;
pub use carrier::Unreached;
pub use carrier::{AsDialogue, AsExchange, AsMachine, AsUnmanaged, Carrier, Runnable};
pub(crate) use carrier::{
    Deadlines, Decision, Defaults, Excess, Hold, Io, LONG_STREAM_WAIT, Obstacle, Redial, Route, Served, Setback,
    UniqueQueue, Unmanaged, Verdict, Waiter, report_loss,
};
pub use command::Wish;
pub use dialogue::{Dialogue, DialogueId, Handover, Opening, Step};
pub use exchange::{Exchange, Inquiry, Question, Reply};
pub use inbound_limits::InboundLimits;
pub use limits::Limits;
pub use messages::{Machine, Out, Peer};
pub use protocol::{AcceptError, Arrival, Failure, Protocol, Violation};
pub(crate) use transport::MAX_CHUNK;
pub use transport::{Activity, Status, Transport, Usability};
