//! Swarm keys, names and secp256k1 keys. The Python tests connect such hosts.

use septa_capi::{ErrorKind::*, Host};
use septa_core::Identity;

use crate::pair::{assert_fails, host, remote};

#[test]
fn a_stored_key_can_be_secp256k1() {
    let identity = Identity::from_secp256k1_bytes([7; 32]).unwrap();
    let mut host = Host::new(Some(&identity.to_protobuf()), None).unwrap();
    host.start(0).unwrap();
    assert_eq!((host.peer_id(), host.key()), (identity.peer_id(), identity.to_protobuf()));
}

#[test]
fn a_swarm_key_or_a_name_is_checked_and_turns_quic_off() {
    let mut private = host(1);
    assert_fails(private.swarm_key(b"password"), Invalid, "not a swarm key");
    private.swarm_key(&[0xa7; 32]).unwrap();
    private.start(0).unwrap();
    assert_fails(private.udp_socket(remote(), true), Invalid, "swarm key");
    assert_fails(private.swarm_key(&[0xa7; 32]), State, "started already");

    let mut renamed = host(2);
    assert_fails(renamed.protocol_version(&"v".repeat(257)), Invalid, "256");
    renamed.noise_protocol("/noise/test").unwrap();
    renamed.start(0).unwrap();
    assert_fails(renamed.udp_socket(remote(), true), Invalid, "name for Noise");
}
