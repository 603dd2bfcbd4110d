//! A cache whose keys have one to five owners each.
//!
//! # Protocol
//!
//! The *holders* of a segment are its owners and the joining or leaving members that would own it. Each keeps the
//! entry with the greatest stamp, so a message can be repeated. The instance that runs a request is its *coordinator*.
//!
//! * **A write** goes to all holders that answer, and names the others. If a holder knows a greater stamp, the
//!   coordinator repeats the write once with a stamp above all responses. So a later write wins, whatever the clocks
//!   show.
//! * **Copies.** An instance *owes* its entries to a holder that is new, was disconnected or was skipped by a write. It
//!   also passes on entries from a sender with another view, and the copies and last writes of one that disconnects.
//! * **Leases.** An instance asks each member "do you owe me anything?", and gets a lease once both have the same view
//!   and all copies are sent. A lease lasts 200 ms, and only reads renew it. A write that skips a holder does not
//!   finish before that holder's lease has ended. It also outlasts the leases of members that still have an earlier
//!   view.
//! * **A read** goes to one owner. Its response is final if it has the entry and a lease from every other holder.
//!   Otherwise the coordinator asks them all, and takes the greatest stamp. If none has an entry, the read waits while
//!   the unreachable holders could have all copies. A newcomer also waits until an owner has its view.
//! * **A load** carries the stamp of its miss. The holder that made the stamp forces later writes above it, and gets
//!   the fill first. It refuses the fill if it holds a greater stamp, or may have evicted one.
//! * **A clear** is a write to all members that is always repeated, so its stamp exceeds every finished write.
//!
//! Above 64 members, an instance exchanges leases and copies only with its *partners*, the other holders of its
//! segments. "Every member" below then means those. It dials other holders when a request needs them.
//!
//! # Invariant
//!
//! For each entry of an instance, and each holder in its view that is not leaving: the holder was sent that version or
//! a later one, or some member owes it, or the write is still running. If a holder is lost, the others owe each other
//! the whole segment. Hence:
//!
//! * An owner with all leases has seen every write that has finished under its view.
//! * A joiner that has had a lease from every member holds its share.
//! * An instance whose copies are all confirmed by members with its view can leave, or drop what it no longer holds.
//!
//! # Limits
//!
//! * If only holders that missed a write can be reached, a read returns their older entry.
//! * A holder that missed a write keeps its older entry if the newer one is evicted or expires before it is copied.
//! * A write that fails can remain on one owner, so that reads alternate until the next write or the expiry.
//! * Messages carry the remaining time to live, so their time in transit is added to it.

mod command;
mod config;
mod coordinator;
mod handoff;
mod holder;
mod link;
mod loads;
mod message;
mod part;
mod replica;
mod request;
#[cfg(test)]
mod tests;
mod traffic;

pub use command::{Command, Error, Outcome, RequestId, Stats};
pub use config::{Bucket, Config, MAX_BUCKET_LEN, MAX_KEY_LEN, MAX_VALUE_LEN, WriteLevel};
pub(crate) use part::Cache;
