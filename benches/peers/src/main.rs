//! rust-libp2p as a node in the races against Septa; see `septa_race_scenarios::node` for its arguments.
//!
//! With `quic` before them, it listens on QUIC.

mod behaviour;
mod calls;
mod network;

use std::process::ExitCode;

use septa_race_scenarios::node;

use crate::network::RustLibp2p;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.split_first() {
        Some((first, rest)) if first == "quic" => node::main::<RustLibp2p<true>>(rest),
        _ if node::makes_calls(&arguments) => node::calls_main::<calls::RequestResponse>(&arguments),
        _ => node::main::<RustLibp2p<false>>(&arguments),
    }
}
