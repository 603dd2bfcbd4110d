//! Records the operations of a run, and checks that their results agree with each other.
//!
//! Choose what your service is: a [`Register`], a [`Log`], a [`Set`], or a [`Model`] of your own. Each host gets the same
//! [`History`] for that type. It begins an [`Operation`] before each request, and ends it with the response. The run
//! checks its histories when it ends.

mod collection;
mod custom;
mod explain;
mod handle;
mod linearizable;
mod log;
mod model;
mod record;
mod register;
mod search;
mod set;
mod store;
#[cfg(test)]
mod tests;
mod text;

pub use handle::{History, Operation};
pub use log::Log;
pub use model::Model;
pub use record::Checkable;
pub use register::Register;
pub use set::Set;
pub(crate) use store::{Histories, UNREAD, Violation};
