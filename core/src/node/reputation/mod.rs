//! Scores misbehaviour, and bans peers and networks.

pub(super) mod ban_record;
mod banning;
pub(super) mod bans;
pub(super) mod expelled;
pub(super) mod score;
pub(super) mod scores;
