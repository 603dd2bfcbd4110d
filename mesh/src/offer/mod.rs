//! Offers one file or folder to the holders of a short code.
//!
//! Both ends turn the [`Code`] into a group, and run their machine behind an
//! [`ExchangeGate`](septa_core::group::ExchangeGate). The [`Receiver`] asks every connected peer until a [`Sender`]
//! answers with its [`Offer`]. It keeps asking while it fetches the content, so each end knows how the other is doing.

mod code;
mod receiver;
mod sender;
#[cfg(test)]
mod tests;
pub(crate) mod wire;

pub use code::{Code, InvalidCode};
pub use receiver::{Config, Receiver, SenderError};
pub use sender::{LIFETIME, MAX_RECEIVERS, Notice, Outcome, Sender};
pub use wire::{Offer, PROTOCOL, Reason, Stage};
