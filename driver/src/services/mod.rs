//! The methods for ping, identify and perf.

mod api;
mod perf;

pub(crate) use self::api::{IdentifyProgress, identify_progress_after};
