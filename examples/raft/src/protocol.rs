//! The messages between a client and a server.

use septa::{Format, Node, TypedRequests};
use serde::{Deserialize, Serialize};

use crate::store::Write;

/// The maximum bytes of a write's key and values, so that a batch of entries fits into one request.
pub const MAX_WRITE_LEN: usize = 4096;

#[derive(Serialize, Deserialize)]
pub enum Request {
    Get { key: String },
    Write(Write),
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Response {
    Value(Option<String>),
    Written(bool),
    /// The server is not the leader, or has no majority. A write can still take effect.
    Unavailable,
    TooLong,
}

pub fn requests(node: &Node) -> septa::Result<TypedRequests<Request, Response>> {
    Ok(node.typed_requests("/kv/1", Format::Cbor)?)
}
