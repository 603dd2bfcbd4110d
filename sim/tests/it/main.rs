//! Tests of the simulator through its public API, in one binary to save link time.

mod binding;
mod campaign;
mod content;
mod contract;
mod cuts;
mod direct;
mod disk;
mod export;
mod faults;
mod golden;
mod hosts;
mod hub;
mod lines;
mod on_a_host;
mod part_ledger;
mod partitions;
mod paths;
mod quic;
mod quic_changes;
mod quic_streams;
mod recording;
mod resuming;
mod simulation;
mod stream_ledger;
mod suite;
mod udp;
mod websocket;

/// Whether sweeps have their long form, as in the step `sweeps` of `.ci/run`.
fn is_full() -> bool {
    std::env::var("SEPTA_SWARM").is_ok_and(|size| size == "full")
}
