//! Tests of the simulator through its public API, in one binary to save link time.

mod campaign;
mod content;
mod contract;
mod direct;
mod disk;
mod export;
mod faults;
mod golden;
mod hosts;
mod on_a_host;
mod partitions;
mod quic;
mod recording;
mod simulation;
mod suite;
mod udp;
mod websocket;
