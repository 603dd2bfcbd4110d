//! Finds peers and the providers of keys, and stores values, with Kademlia (feature `dht`).
//!
//! Start with `Dht::join`. The machine for a [`Host`](crate::host::Host) is in [`septa_mesh::kad`].

#[cfg(feature = "async")]
pub use septa_driver::dht::Dht;
pub use septa_mesh::kad::{Config, Key, Mode, Record, Store, StoreId, Validator, Values};

/// Further types that the methods of this module take or return.
pub mod types {
    #[cfg(feature = "async")]
    pub use septa_driver::dht::JoinError;
    pub use septa_mesh::kad::{
        Contact, Distance, Error, Event, InvalidKey, InvalidNetwork, Kademlia, NotStored, Provided, QueryError,
        QueryId, Target,
    };
}
