//! Successful, failing and concurrent connections.

use std::sync::{Arc, Mutex, PoisonError};

use futures_util::future::{join, join_all};
use septa_core::{
    channel::handshake::{Party, Rejection},
    connection::{Config, DialSecurity, HandshakeError, HandshakeMode, Security},
    tls::CipherSuite,
};

use super::{
    ends::Ends,
    world::{LONG, World, exchange, identity, pattern},
};
use crate::{
    endpoint::{Endpoint, Limits},
    error::ConfigError,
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
        let (near, far, _listener) = world.connected().await;
        assert_eq!([near.security(), far.security()], [Some(expected); 2]);
        world.serve_echo(far);
        exchange(&near, &pattern(500_000)).await;
        world.end().await;
    }
    let contradictory = Endpoint::builder(identity(1)).dial_security(DialSecurity::Tls).tls(false);
    assert!(contradictory.build(ends.dialer.clone()).unwrap_err().iter().eq([&ConfigError::TlsIsOff]));
}

/// With an application handshake, nothing is served before both have accepted each other.
pub async fn both_applications_make_a_handshake(ends: &Ends) {
    let config = Config { handshake: HandshakeMode::APPLICATION, ..Config::default() };
    let world =
        World::with(ends, |alice| alice.connection_config(config.clone()), |bob| bob.connection_config(config.clone()));
    let (near, far, listener) = world.connected().await;
    near.handshake_send(b"alice").unwrap();
    far.handshake_send(b"bob").unwrap();
    assert_eq!(near.handshake_recv().await.unwrap().unwrap(), b"bob"[..]);
    assert_eq!(far.handshake_recv().await.unwrap().unwrap(), b"alice"[..]);
    let (here, there) = join(near.finalize(), far.finalize()).await;
    here.and(there).unwrap();
    assert_eq!(near.handshake_recv().await, Ok(None));
    super::world::serve_echo(&ends.listener, far);
    exchange(&near, b"accepted").await;

    let (near, far) = join(world.connect(&listener), listener.accept()).await;
    let far = far.unwrap();
    assert_eq!(near.rejection(), None);
    far.reject(7, "not today").unwrap();
    let rejected = near.finalize().await.unwrap_err();
    assert!(matches!(rejected, HandshakeError::ConnectionLost(_)), "{rejected}");
    join(near.closed(), far.closed()).await;
    for (end, by) in [(near, Party::Remote), (far, Party::Local)] {
        assert_eq!(end.rejection(), Some(Rejection { by, code: 7, reason: "not today".into() }));
    }
    world.end().await;
}

/// Many concurrent connections each carry their own bytes.
#[expect(clippy::await_holding_lock, reason = "each test has a thread of its own, and waits for nobody else")]
pub async fn two_hundred_connections_at_once(ends: &Ends) {
    const BATCHES: usize = 4;
    const AT_ONCE: usize = 50;
    // Several such tests at once would need more descriptors than a process usually may have.
    static ALONE: Mutex<()> = Mutex::new(());
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    // A slow machine may need long for this many handshakes; a long timeout delays nothing.
    let patient = Limits { connect_timeout: LONG, ..Limits::default() };
    let config = Config { upgrade_timeout: LONG, ..Config::default() };
    let world = World::with(
        ends,
        |alice| alice.limits(patient).connection_config(config.clone()),
        |bob| bob.connection_config(config.clone()),
    );
    let listener = Arc::new(world.listen().await);
    world.serve(listener.clone());
    let mut connections = Vec::new();
    for _ in 0..BATCHES {
        connections.extend(join_all((0..AT_ONCE).map(|_| world.connect(&listener))).await);
    }
    let exchanges = connections.iter().enumerate();
    join_all(exchanges.map(|(number, near)| async move { exchange(near, &pattern(5000 + number)).await })).await;
    assert_eq!((connections.len(), world.alice.stats().connections), (200, 200));
    assert_eq!(world.bob.stats().connections, 200);
    world.end().await;
}
