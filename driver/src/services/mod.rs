//! The methods for ping, identify and perf, and the task that serves perf.

mod api;
mod perf;

pub(crate) use self::{
    api::{IdentifyProgress, identify_progress_after},
    perf::answer_perf,
};
