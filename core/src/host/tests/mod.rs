use std::{sync::Arc, vec::Vec};

use crate::{Host, Instant, connection, crypto::RustCrypto, host::Output, node, testing::hosts::Net};

mod bare;
mod chaos;
mod delivery;
mod delivery_wire;
mod failover;
mod heap;
mod machines;
mod messages;
mod one_socket;
mod plain;
mod scale;
mod services;
mod shutdown;
mod sockets;
mod typed;

/// Hosts with real cryptography.
fn net(hosts: usize, seed: u8, node: &node::Config, connection: &connection::Config) -> Net {
    let provider: Arc<dyn crate::crypto::Provider> = Arc::new(RustCrypto);
    Net::new(hosts, seed, node, connection, &provider)
}

/// Takes all outputs of a host, without reporting any write.
fn outputs(host: &mut Host, now: Instant) -> Vec<Output> {
    core::iter::from_fn(|| host.poll(now, &mut [0; 1000])).collect()
}
