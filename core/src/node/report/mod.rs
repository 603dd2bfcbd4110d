//! Tells the application about the node: events, statistics, metrics and views for debugging.

pub(super) mod closes;
pub(super) mod component;
pub(super) mod event_kind;
mod event_text;
pub(super) mod inspection;
pub(super) mod limit_name;
mod limits;
pub(super) mod losses;
pub(super) mod merged;
mod metrics;
pub(super) mod reports;
pub(super) mod stats;
mod totals;
pub(super) mod traffic;
pub(super) mod undelivered;
pub(super) mod unreturned;
