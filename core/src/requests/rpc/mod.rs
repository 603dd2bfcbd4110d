//! The request-response pattern: many requests on one stream (`/septa/rpc/<name>/1.0.0`) or each on its own.
//!
//! On a shared stream, the opener sends requests with a [`Client`], and a [`Server`] answers them in any order. An
//! [`exchange`] is one request and its response on a stream of their own, as in other libp2p protocols. [`answering`]
//! serves the streams of many peers fairly, within common limits.

pub mod answering;
mod client;
mod config;
pub mod exchange;
mod frame;
mod parts;
mod pending;
mod server;
#[cfg(test)]
mod tests;

pub use client::{Answer, Client, ClientStats, Outcome, RequestError};
pub use config::Config;
pub use frame::{Error, MAX_REASON_LEN, RequestId};
pub use server::{AnswerError, Asked, Server, ServerStats};

pub(crate) use self::{client::TOO_LONG_REASON, parts::PART_LEN};
use crate::channel::transmit::sources;

sources! { Client answering::RequestStream exchange::Requester }
