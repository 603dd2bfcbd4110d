//! How a TLS connection starts and ends.

use std::assert_matches;

use septa_core::{
    Identity, Role,
    connection::{CloseReason, DialSecurity, Security, codes},
    tls::CipherSuite,
};
use septa_driver::{Node, adapter::has_aes_instructions};

use super::{
    pair::{Pair, septa_with_tls, stock},
    tap::Tap,
};
use crate::{
    peer::{Peer, Program},
    wait,
};

/// Every listener here follows the dialer's order. js and rust always list ChaCha20 before AES-128.
pub(super) fn expected_security(program: Program, role: Role) -> Security {
    let is_aes_first = has_aes_instructions() && (role == Role::Dialer || program == Program::Go);
    Security::Tls(if is_aes_first { CipherSuite::Aes128Gcm } else { CipherSuite::ChaCha20Poly1305 })
}

pub(super) async fn septa_has_a_secp256k1_key(program: Program, role: Role) {
    let identity = Identity::from_secp256k1_bytes([7; 32]).unwrap();
    let septa = Node::builder(identity).dial_security(DialSecurity::Tls);
    let mut peer = stock(program, "tls").await;
    assert_eq!(Pair::new(septa, role, &mut peer).await.security().await, expected_security(program, role));
}

pub(super) async fn every_key_type(program: Program, role: Role) {
    for key_type in ["ed25519"].iter().chain(program.key_types()) {
        let mut peer = Peer::start_on(program, key_type, 2, 0, "tls").await;
        let mut pair = Pair::new(septa_with_tls(), role, &mut peer).await;
        assert_eq!(pair.security().await, expected_security(program, role), "{key_type}");
    }
}

/// rustls and Go send key shares for X25519MLKEM768 and P-384. Septa has only X25519, and must ask for that.
///
/// js does not take part: its key share depends on the OpenSSL of Node.js.
pub(super) async fn only_a_stock_dialer_repeats_its_hello(program: Program, role: Role) {
    let (mut peer, tap) = (stock(program, "tls").await, Tap::default());
    Pair::tapped(septa_with_tls(), role, &mut peer, &tap).await.echo(1000).await;
    assert_eq!(tap.client_hellos(), if role == Role::Listener { 2 } else { 1 });
}

pub(super) async fn the_muxer_is_agreed_early_if_the_peer_can(program: Program, role: Role) {
    let mut peer = stock(program, "tls").await;
    let mut pair = Pair::new(septa_with_tls(), role, &mut peer).await;
    pair.echo(1000).await;
    let expected = if program == Program::Rust { "multistream-select" } else { "early /yamux/1.0.0" };
    assert_eq!(pair.peer.ask(&pair.command("muxer")).await, expected);
}

pub(super) async fn a_graceful_close_is_no_error(program: Program, role: Role) {
    let mut peer = stock(program, "tls").await;

    let mut pair = Pair::new(septa_with_tls(), role, &mut peer).await;
    pair.echo(1000).await;
    pair.connection.close(codes::connection::NO_ERROR);
    assert_eq!(pair.connection.closed().await, CloseReason::Local);
    let question = pair.command("end");
    wait::until(pair.peer, &question, "any reason", |words| !words.is_empty()).await;
    assert_eq!(pair.peer.ask(&question).await, "graceful");

    let mut pair = Pair::new(septa_with_tls(), role, &mut peer).await;
    pair.echo(1000).await;
    pair.peer.ask(&pair.command("disconnect")).await;
    let reason = pair.connection.closed().await;
    assert_matches!(reason, CloseReason::Remote { code: 0 } | CloseReason::Eof);
}
