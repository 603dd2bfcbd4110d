//! Listeners that stop and restart.

use std::assert_matches;

use septa_core::connection::{CloseReason, codes};
use septa_driver::{ListenError, node::ReachError};

use super::{
    ends::Ends,
    world::{LONG, World, exchange},
};

/// How often a case restarts because another process took the port of the stopped listener.
const TRIES: usize = 10;

/// A connection ends with its listening node; another node at the same address is reached.
pub async fn a_listener_that_comes_back_is_reached_again(ends: &Ends) {
    for _ in 0..TRIES {
        let before = World::new(ends);
        let (near, _far) = before.connected().await;
        let addr = before.bob.listen_addrs().remove(0);
        before.bob.shutdown_gracefully(LONG).await.unwrap();
        assert_eq!(near.closed().await, CloseReason::Remote { code: codes::connection::SHUTDOWN });
        before.disconnect(ends).await;
        let gone = before.alice.connect_to(&addr).await.unwrap_err();
        assert_matches!(gone, ReachError::Failed { .. }, "{gone}");

        let after = World::new(ends);
        match after.bob.bind(&addr).await {
            Ok(_) => {
                after.serve_echo();
                let near = before.alice.connect_to(&addr).await.unwrap();
                exchange(&near, b"again").await;
                before.end().await;
                return after.end().await;
            }
            Err(ListenError::Io { .. }) => {}
            Err(error) => panic!("{error}"),
        }
    }
    panic!("somebody takes every port");
}
