//! Kademlia, the distributed hash table of libp2p: finds a peer by its id, and the providers of a key.
//!
//! [`Kademlia`] is an [`Exchange`](septa_core::machine::Exchange). It joins the network through any server to which its
//! node connects. It stores no values. [`Config::run_on`] runs it on a host.

mod announcement;
#[cfg(feature = "adversary")]
mod censor;
mod client;
mod config;
mod contact;
mod deferred;
mod event;
mod key;
mod lookup;
mod machine;
mod names;
mod neighbour;
mod on_host;
mod outcome;
mod own_keys;
mod pending;
mod providers;
mod query;
mod refresh;
mod server;
mod table;
#[cfg(test)]
mod tests;
pub(crate) mod wire;

#[cfg(feature = "adversary")]
pub use censor::Censor;
pub use config::{Config, InvalidNetwork, Mode};
pub use contact::Contact;
pub use event::{Error, Event, NotStored, QueryId, Target};
pub use key::{Distance, InvalidKey, Key};
pub use lookup::MAX_QUESTIONS_PER_LOOKUP;
pub use machine::Kademlia;
pub use outcome::{Outcome, Provided, QueryError};
pub use table::K;
