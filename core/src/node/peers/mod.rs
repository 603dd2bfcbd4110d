//! The peers that a node tracks, and the state machine of each.

pub(super) mod intent;
mod presence;
pub(super) mod record;
pub(super) mod state;
mod stepping;
pub(super) mod table;
pub(super) mod transition;
