//! Finds peers and the providers of keys with Kademlia (feature `dht`).

#[cfg(feature = "async")]
pub use septa_driver::dht::{Dht, Key};
