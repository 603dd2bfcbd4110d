//! A small last-writer-wins map of which every member holds a copy.
//!
//! A write is sent to all linked peers at once. Missed writes are found by comparison, on each new link and then at
//! [`Config::compare_interval`]:
//!
//! 1. Each end sends its digest: the sum of the hashes of all its entries.
//! 2. An end that has another digest replies with its sums for 256 fixed ranges of keys, the leaves.
//! 3. It gets the entries of the leaves that differ.
//!
//! The sums cover only what an instance holds, so a lost or truncated response leaves a difference for the next round.
//! A deleted key stays for ever as a hash and a stamp, so it cannot return after a partition of any length.

mod backlog;
mod config;
mod entries;
mod links;
mod map;
mod message;
mod replica;
#[cfg(test)]
mod tests;

pub use config::{Config, Error, MAX_CLEARED, MAX_KEY_LEN, MAX_VALUE_LEN};
pub(crate) use entries::{Versions, note_in};
pub use map::Stats;
pub use replica::State;
