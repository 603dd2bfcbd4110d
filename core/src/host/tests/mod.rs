use std::vec::Vec;

use crate::{
    Host, Instant, connection,
    host::Output,
    node,
    testing::{default_provider, hosts::Net},
};

mod absent;
mod ageing;
mod bare;
mod chaos;
mod crowd;
mod delivery;
mod delivery_wire;
mod duplicates;
mod failover;
mod heap;
mod machines;
mod messages;
mod one_socket;
mod plain;
mod rejoining;
mod scale;
mod services;
mod sharing_wire;
mod shutdown;
mod sleep;
mod sockets;
mod stalls;
mod typed;

/// Hosts with real cryptography.
fn net(hosts: usize, seed: u8, node: &node::Config, connection: &connection::Config) -> Net {
    Net::new(hosts, seed, node, connection, &default_provider())
}

/// Takes all outputs of a host, without reporting any write.
fn outputs(host: &mut Host, now: Instant) -> Vec<Output> {
    core::iter::from_fn(|| host.poll(now, &mut [0; 1000])).collect()
}
