//! The state that outlives a process, as a whole and as changes.

pub(super) mod ban_age;
pub(super) mod changes;
pub(super) mod dirty;
pub(super) mod snapshot;
mod storing;
#[cfg(feature = "serde")]
mod text;
pub(super) mod wall;
