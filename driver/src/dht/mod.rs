//! Finds peers and the providers of keys, and stores values, with Kademlia.
//!
//! A [`Dht`] runs [`septa_mesh::kad`] on a [`Node`](crate::Node). It joins the network through any server that the node
//! connects to.
//!
//! ```
//! # use septa_core::Multiaddr;
//! # use septa_driver::{Node, dht::{self, Dht}};
//! # async fn printers(node: Node, address: Multiaddr) -> Result<(), Box<dyn std::error::Error>> {
//! let dht = Dht::join(&node, "office")?;
//! node.connect_to(&address).await?;
//! for holder in dht.find_holders(dht::Key::sha256(b"printer"), 3).await? {
//!     println!("{} at {:?}", holder.id, holder.addrs);
//! }
//! # Ok(()) }
//! ```

mod error;
mod handle;
mod results;
mod values;

pub use error::JoinError;
pub use handle::Dht;
pub use septa_mesh::kad::{
    Config, Contact, InvalidKey, InvalidNetwork, Key, Mode, Provided, QueryError as Error, Record, Store, StoreId,
    Validator, Values,
};
