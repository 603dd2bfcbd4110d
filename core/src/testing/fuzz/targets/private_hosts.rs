//! Key files, and hosts with swarm keys and other names for Noise.

use alloc::sync::Arc;

use super::{
    Input,
    fast_crypto::FastCrypto,
    host_operations::{SERVED, World},
    websocket_hosts,
};
use crate::{Host, ProtocolId, Seed, SwarmKey, connection::NOISE, testing::identity};

/// Input: the network of each host, then that of `websocket_hosts`. All of it is also read as a key file.
///
/// Asserts what that target does, that hosts of different networks never connect, and that a key survives saving.
pub(super) fn private_hosts(data: &[u8]) {
    for start in ["", "/key/swarm/psk/1.0.0/\n"] {
        if let Ok(key) = SwarmKey::from_saved(&[start.as_bytes(), data].concat()) {
            assert_eq!(key.to_saved().parse::<SwarmKey>().unwrap().to_saved(), key.to_saved());
        }
    }

    let mut input = Input::new(data);
    let networks = [network(&mut input), network(&mut input)];
    let mut world = World::new(&mut input);
    world.are_strangers = networks[0] != networks[1];

    for (number, (key, name)) in (1..).zip(networks) {
        let mut builder = Host::builder(identity(number), Seed::from_bytes([number; 32]))
            .provider(Arc::new(FastCrypto))
            .serve(SERVED)
            .noise_protocol(name);
        if let Some(byte) = key {
            builder = builder.swarm_key(SwarmKey::from_bytes([byte; 32]));
        }
        world.net.hosts[usize::from(number) - 1] = builder.build(world.net.now).unwrap();
    }
    websocket_hosts::run(world, input);
}

/// The byte that fills the key, and the name of Noise. Most hosts get the same.
fn network(input: &mut Input<'_>) -> (Option<u8>, ProtocolId) {
    match input.below(8) {
        7 => (None, NOISE),
        6 => (Some(2), NOISE),
        5 => (Some(1), ProtocolId::from_static("/noise/fuzz")),
        _ => (Some(1), NOISE),
    }
}
