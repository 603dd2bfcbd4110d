//! The applications, one in each file.

mod broadcast;
mod deleted_key;
mod early_ack;
mod election;
mod fencing;
mod forgotten_vote;
mod full_disk;
mod last_writer;
mod lease;
mod lost_update;
mod rename;
mod retry;
mod stale_read;
mod torn_record;
mod two_phase;
mod wall_clock;

use crate::exhibit::Exhibit;

/// Returns every application, each followed by its fixed twin.
pub fn exhibits() -> Vec<Exhibit> {
    let twins = [
        Exhibit::twins::<election::Election>(),
        Exhibit::twins::<last_writer::LastWriter>(),
        Exhibit::twins::<lease::Lease>(),
        Exhibit::twins::<retry::Retry>(),
        Exhibit::twins::<early_ack::EarlyAck>(),
        Exhibit::twins::<lost_update::LostUpdate>(),
        Exhibit::twins::<deleted_key::DeletedKey>(),
        Exhibit::twins::<stale_read::StaleRead>(),
        Exhibit::twins::<forgotten_vote::ForgottenVote>(),
        Exhibit::twins::<fencing::Fencing>(),
        Exhibit::twins::<rename::Rename>(),
        Exhibit::twins::<torn_record::TornRecord>(),
        Exhibit::twins::<full_disk::FullDisk>(),
        Exhibit::twins::<broadcast::Broadcast>(),
        Exhibit::twins::<wall_clock::WallClock>(),
        Exhibit::twins::<two_phase::TwoPhase>(),
    ];
    twins.into_iter().flatten().collect()
}
