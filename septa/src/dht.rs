//! Finds peers and the providers of keys, and stores values, with Kademlia (feature `dht`).
//!
//! Start with `Dht::join`. The machine for a [`Host`](crate::host::Host) is in [`septa_mesh::kad`].

#[cfg(feature = "async")]
pub use septa_driver::dht::Dht;
pub use septa_mesh::kad::{Config, Key, Mode, Record, Store, StoreId, Validator, Values};
