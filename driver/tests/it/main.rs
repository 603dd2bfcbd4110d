//! The driver in the deterministic world: many seeds, both task orders, several cuts, no sleep.

mod announcing;
mod cancel;
mod causes;
mod channel;
mod close;
mod connect;
mod families;
mod faults;
mod faulty;
mod flush;
mod host;
mod identify_push;
mod limits;
mod machine;
mod node;
mod perf;
mod pings;
mod questions;
mod requests;
mod scripted;
mod services;
mod socket_calls;
mod streams;
mod throughput;
mod wakeups;
mod world;
