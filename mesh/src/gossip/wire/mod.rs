//! The wire format of gossipsub: RPCs, signed messages and message ids.
//!
//! Applications do not need this module. It is public for tests and tools that speak to a node directly.
//!
//! ```
//! use septa_mesh::gossip::wire::{self, Rpc, RpcBuilder, Validity};
//!
//! let frame = RpcBuilder::new().graft(b"news").message(&wire::unsigned(b"news", b"hello")).finish();
//! let message = Rpc::decode(&frame)?.messages().next().unwrap();
//! assert_eq!((message.data, message.check_unsigned()), (&b"hello"[..], Validity::Valid));
//! # Ok::<(), septa_core::protobuf::Error>(())
//! ```

mod builder;
mod id;
mod lax;
mod message;
mod rpc;
mod schema;
mod splitter;
#[cfg(test)]
mod tests;
mod validity;

pub use builder::RpcBuilder;
pub use id::{IdForm, MessageId, Origin};
pub(crate) use message::attributed;
pub use message::{Message, signed, unsigned};
pub(crate) use rpc::PeerInfo;
pub use rpc::{Control, Ids, Rpc, Subscription};
pub use schema::field_len;
pub(crate) use splitter::Splitter;
pub use validity::{Flaw, KeyCache, Validity};
