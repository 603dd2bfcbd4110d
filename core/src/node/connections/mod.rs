//! The connections of a node, from their admission until they have closed.

mod confirming;
pub(super) mod endpoints;
pub(super) mod entry;
mod lifecycle;
pub(super) mod loss;
pub(super) mod table;
