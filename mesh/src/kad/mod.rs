//! Kademlia, the distributed hash table of libp2p: finds a peer by its id, and the providers or the value of a key.
//!
//! [`Kademlia`] is an [`Exchange`](septa_core::machine::Exchange). It joins the network through any server to which its
//! node connects. [`Config::run_on`] runs it on a host.
//!
//! ```
//! use septa_core::{Host, Instant, host::Running};
//! use septa_mesh::kad::{Config, Kademlia, Key, Outcome, Target};
//!
//! fn search(host: &mut Host, now: Instant) -> Result<Running<Kademlia>, Box<dyn std::error::Error>> {
//!     let dht = Config::new("office")?.run_on(host, now)?;
//!     host[dht].find(now, Target::Providers(Key::sha256(b"printer")), 3)?;
//!     Ok(dht)
//! }
//!
//! /// Call it after `Event::Machine`. With several queries, keep an `Outcome` for each `event.query()`.
//! fn collect(host: &mut Host, dht: Running<Kademlia>, outcome: &mut Outcome) {
//!     while let Some(event) = host.next_event(dht) {
//!         outcome.handle(event);
//!     }
//!     if outcome.is_finished() {
//!         let providers = std::mem::take(outcome).found(&host[dht]);
//!         println!("{providers:?}");
//!     }
//! }
//! ```
//!
//! # Lookups
//! A lookup asks 10 of the 20 closest known peers at once, and ends when the 3 closest have responded. If those do not
//! know the target, it asks the 20 closest. A request fails after 10 s, and a lookup ends after 30 s. A peer
//! whose connection breaks is asked once more.
//!
//! A lookup stops waiting for a peer after four median round trips, plus the median time of a dial if it needs one.
//! That time is between 250 ms and 1 s. The lookup keeps waiting for the wanted peer itself, while it has fewer than 3
//! responses, and while it has no result and fewer than 20 responses.
//!
//! # The routing table
//! A server enters the table once it has responded, and displaces no other. It leaves after a failed dial, a timeout or
//! an invalid response. The table is refreshed every 10 minutes, and more often after joining or becoming empty.
//!
//! # Provider records
//! A provider tells the 20 closest servers, and again after 22 hours or when it has a new address. If it has told fewer
//! than 15, it repeats after 10 s, backing off to an hour. A server keeps a record for 48 hours.
//!
//! A server that was sent no address, or has reset the announcement, counts only if it then names the node as a
//! provider. After a reset, it also counts if it names 20 other providers, because a response has no room for more.
//!
//! # Values
//! A server stores values once [`Values`] has a [`Validator`] for them; see [`Config::run_with_values`]. The only event
//! of [`Kademlia::put`] and [`Kademlia::get`] is [`Event::Finished`]. Then take the result:
//!
//! ```
//! # use septa_core::{Host, host::Running};
//! # use septa_mesh::kad::Kademlia;
//! # fn collect(host: &mut Host, dht: Running<Kademlia>) {
//! while let Some(event) = host.next_event(dht) {
//!     if let Some(servers) = host[dht].take_put(event.query()) {
//!         println!("stored on {servers:?}");
//!     }
//!     if let Some(record) = host[dht].take_get(event.query()) {
//!         println!("{record:?}");
//!     }
//! }
//! # }
//! ```
//!
//! A put sends the value to the 20 closest servers and reads it back. It is repeated on the schedule of a provider
//! record. A get selects the best value; between values of one rank, the 5 closest copies vote.
//!
//! # Servers that join or return
//! A server that enters the routing table or connects again gets the records for which it is among the closest: the
//! keys that this node provides, and the values of the built-in store that it lacks. That begins after 2 s, backing off
//! to an hour for a server that keeps reconnecting. All servers together get at most 100 records and 250 kB a second.
//!
//! # Addresses
//! A peer on the internet can neither name nor learn private addresses. A DNS name from a response is dialed if the
//! peer's other addresses fail, and a name from a public server must resolve to a public address. Both rules also apply
//! to the relay in a circuit address.

mod announcement;
mod calls;
#[cfg(feature = "adversary")]
mod censor;
mod client;
mod config;
mod contact;
mod deferred;
mod event;
mod get;
mod handover;
mod handover_queue;
mod key;
mod lookup;
mod machine;
mod memory_store;
mod names;
mod neighbour;
mod on_host;
mod outcome;
mod own_keys;
mod pending;
mod providers;
mod published;
mod put;
mod query;
mod record;
mod refresh;
mod replication;
mod server;
mod store;
mod storing;
mod table;
#[cfg(test)]
mod tests;
mod validator;
mod values;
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
pub use record::Record;
pub use store::{Store, StoreId};
pub use table::K;
pub use validator::Validator;
pub use values::Values;
