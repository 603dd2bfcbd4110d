//! A node that proves another identity than the expected one is refused.

use std::assert_matches;

use septa_core::{connection::ProtocolError, noise};
use septa_driver::{
    CloseReason,
    node::{DialFailure, EventFilter, EventKind, ReachError},
};
use septa_interop::{Event, RustPeer, RustPeerError, WAIT};

use crate::support::{listen, listen_addr, next_connection, node, patient, rust_id, septa_id, stranger, within};

#[tokio::test]
async fn we_refuse_a_peer_that_is_not_the_expected_one() {
    let rust = RustPeer::spawn(patient());
    let septa = node();
    let addr = listen_addr(&rust).await;
    let error = within(septa.connect_to(&addr.clone().with_peer(stranger()).unwrap())).await.unwrap_err();
    let ReachError::Failed { attempts, .. } = &error else { panic!("{error}") };
    let DialFailure::Closed(reason) = &attempts[0].why else { panic!("{error}") };
    let wrong_peer = matches!(*reason, CloseReason::Protocol(ProtocolError::Noise(noise::Error::WrongPeer { .. })));
    assert!(wrong_peer, "{reason:?}");
    // We do not even tell them who we are.
    let failed = rust.wait_for(WAIT, |event| matches!(event, Event::InboundFailed { .. }).then_some(()));
    failed.await.unwrap();
    assert!(!rust.events().iter().any(|event| matches!(event, Event::ConnectionEstablished { .. })));

    // The address may say whom to expect; nothing is left of the refusal.
    let named = addr.with_peer(septa_id(rust.peer_id())).unwrap();
    let connection = septa.connect_to(&named).await.unwrap();
    assert_eq!(connection.peer_id(), septa_id(rust.peer_id()));
}

#[tokio::test]
async fn they_refuse_us_if_we_are_not_the_expected_peer() {
    let rust = RustPeer::spawn(patient());
    let septa = node();
    let addr = listen(&septa).await;
    let mut closed = septa.subscribe(EventFilter::new().kind(EventKind::Closed));
    let error = rust.dial(addr.clone(), Some(rust_id(stranger()))).await.unwrap_err();
    let obtained = match error {
        RustPeerError::WrongPeer { obtained } => obtained,
        other => panic!("{other}"),
    };
    assert_eq!(obtained, rust_id(septa.peer_id()));
    // They compare only when all is agreed, so we see either a connection that goes or one that never came.
    let Some(septa_driver::node::Event::Closed { reason, .. }) = within(closed.next()).await else { panic!() };
    assert_matches!(reason, CloseReason::Eof | CloseReason::Io | CloseReason::Remote { code: 0 });

    let (accepted, dialed) = tokio::join!(next_connection(&septa), rust.dial(addr, Some(rust_id(septa.peer_id()))));
    dialed.unwrap();
    assert_eq!(accepted.peer_id(), septa_id(rust.peer_id()));
}
