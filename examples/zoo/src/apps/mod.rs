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
mod register;
mod rename;
mod retry;
mod stale_read;
mod torn_record;
mod two_phase;
mod wall_clock;

use crate::exhibit::Exhibit;

/// Returns every application.
pub fn exhibits() -> Vec<Exhibit> {
    vec![
        Exhibit::of::<election::Election>(),
        Exhibit::of::<last_writer::LastWriter>(),
        Exhibit::of::<lease::Lease>(),
        Exhibit::of::<retry::Retry>(),
        Exhibit::of::<early_ack::EarlyAck>(),
        Exhibit::of::<lost_update::LostUpdate>(),
        Exhibit::of::<deleted_key::DeletedKey>(),
        Exhibit::of::<stale_read::StaleRead>(),
        Exhibit::of::<forgotten_vote::ForgottenVote>(),
        Exhibit::of::<fencing::Fencing>(),
        Exhibit::of::<rename::Rename>(),
        Exhibit::of::<torn_record::TornRecord>(),
        Exhibit::of::<full_disk::FullDisk>(),
        Exhibit::of::<broadcast::Broadcast>(),
        Exhibit::of::<wall_clock::WallClock>(),
        Exhibit::of::<two_phase::TwoPhase>(),
        Exhibit::of::<register::Register>(),
    ]
}
