//! Hands files and folders to the holder of a short code, as `septa send` and `septa recv` do.
//!
//! ```
//! # use septa_driver::{Node, offer::{Code, Config, OfferError, Receiving, Sending}};
//! # async fn send(node: Node) -> Result<(), OfferError> {
//! let code = Code::generate(node.runtime().seed());
//! let sending = Sending::open(&node, &code, "holiday").await?.with_mdns();
//! println!("{code}");
//! sending.send("photos/holiday").await?;
//! # Ok(()) }
//!
//! // On the other machine:
//! # async fn receive(node: Node, code: Code) -> Result<(), OfferError> {
//! let receiving = Receiving::open(&node, &code, None, Config::default()).await?.with_mdns();
//! let name = receiving.find().await?.name;
//! receiving.save(std::path::Path::new("downloads").join(name)).await?;
//! # Ok(()) }
//! ```
//!
//! Each end runs closed [`Content`](crate::content::Content), of which a node can have one at a time. Let both nodes
//! [listen](crate::Node::bind) first, so that a firewall on one end does no harm.

mod end;
mod error;
mod receiving;
mod sending;

pub use error::OfferError;
pub use receiving::{Destination, Receiving, Saved};
pub use sending::Sending;
pub use septa_mesh::offer::{Code, Config, InvalidCode, LIFETIME, Notice, Offer, Reason, SenderError, Stage};

pub use crate::content::files::Difference;
