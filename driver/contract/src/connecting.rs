//! The choice of a node's security protocol.

use septa_core::{
    connection::{Config, DialSecurity, Security},
    tls::CipherSuite,
};
use septa_driver::Node;

use super::{
    ends::Ends,
    world::{World, exchange, identity, pattern},
};

/// TLS is used if the dialer proposes it and the listener has it. Data arrives through many key updates.
pub async fn the_dialer_chooses_between_noise_and_tls(ends: &Ends) {
    let config = Config { tls_records_per_key: 3, ..Config::default() };
    let has_aes = ends.dialer.has_aes_instructions() && ends.listener.has_aes_instructions();
    let tls = Security::Tls(if has_aes { CipherSuite::Aes128Gcm } else { CipherSuite::ChaCha20Poly1305 });
    let cases = [
        (DialSecurity::Noise, true, Security::Noise),
        (DialSecurity::Tls, true, tls),
        (DialSecurity::TlsOrNoise, true, tls),
        (DialSecurity::TlsOrNoise, false, Security::Noise),
    ];
    for (dial, has_tls, expected) in cases {
        let world = World::with(
            ends,
            |alice| alice.dial_security(dial).connection_config(config.clone()),
            |bob| bob.tls(has_tls).connection_config(config.clone()),
        );
        let (near, far) = world.connected().await;
        assert_eq!([near.security(), far.security()], [Some(expected); 2]);
        world.serve_echo();
        exchange(&near, &pattern(500_000)).await;
        world.end().await;
    }
    let contradictory = Node::builder(identity(1)).dial_security(DialSecurity::Tls).tls(false);
    let error = contradictory.build(ends.dialer.clone()).unwrap_err();
    assert!(error.to_string().starts_with("dial_security asks for TLS"), "{error}");
}
