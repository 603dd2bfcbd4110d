//! The race scenarios, shared by all variants.
//!
//! A variant implements [`Network`], and [`node::main`] turns it into a process that serves or dials. The `race`
//! program starts that process and communicates with it over standard input and output. The code that moves and counts
//! bytes is the same for all of them.
#![allow(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

mod calls;
mod client;
mod flows;
mod framed;
mod measure;
mod messages;
mod network;
pub mod node;
mod scenario;
mod server;
mod statistics;
mod upload;

pub use calls::{CROWD, Calls, Job};
pub use framed::{Framed, count_frames};
pub use measure::{cpu_time, percentile};
pub use messages::{Messages, StreamMessages};
pub use network::{Failure, IP_VARIABLE, Network, local_ip};
pub use scenario::Scenario;
pub use server::{READ_LEN, ServedConnection, Server, read_to_end};
pub use statistics::{median, ratios, summary};
