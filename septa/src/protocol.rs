//! Your own protocol, as a state machine without I/O.
//!
//! A machine implements [`Protocol`] and one of three forms:
//!
//! | form | streams | suits |
//! |---|---|---|
//! | [`Machine`] | one in each direction, for as long as the peer is connected | gossip, membership |
//! | [`Exchange`] | one for each request and its response | lookups, content |
//! | [`Dialogue`] | one for each dialogue; it can be handed over as raw bytes | relays, hole punching |
//!
//! Septa opens the streams and prefixes each message with its length. The same machine therefore runs with `Node::run`
//! on a runtime or in the simulator, and with [`Host::run`](crate::host::Host::run) in your own event loop. With the
//! feature `fuzz`, it also runs under the fuzzer, and in a `Swarm` of thousands of nodes.
//!
//! The repository's `docs/guide/your-own-protocol.md` builds a machine and tests it.

#[cfg(feature = "fuzz")]
pub use septa_core::testing::swarm::{Condition, Swarm, peer_id};
pub use septa_core::{
    Role,
    connection::Priority,
    machine::{
        Arrival, Dialogue, DialogueId, Exchange, Failure, Handover, Inquiry, Limits, Machine, Opening, Out, Peer,
        Protocol, Question, Reply, Step, Violation, Wish,
    },
    metrics::Metrics,
    node::{Dialed, FailedAttempt},
    protocol::identify::RemoteInfo,
};
#[cfg(feature = "async")]
pub use septa_driver::machine::Running;
