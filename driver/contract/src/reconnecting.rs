//! Listeners that stop and restart.

use std::{assert_matches, sync::Arc};

use septa_core::connection::{CloseReason, codes};
use septa_driver::{ConnectError, ListenError};

use super::{
    ends::Ends,
    world::{LONG, World, exchange},
};

/// How often a case restarts because another process took the port of the stopped listener.
const TRIES: usize = 10;

/// A connection ends with its listening endpoint; another endpoint at the same address is reached.
pub async fn a_listener_that_comes_back_is_reached_again(ends: &Ends) {
    for _ in 0..TRIES {
        let before = World::new(ends);
        let (near, _far, listener) = before.connected().await;
        let addr = listener.local_addr();
        before.bob.shutdown(LONG).await;
        assert_eq!(near.closed().await, CloseReason::Remote { code: codes::connection::SHUTDOWN });
        let gone = before.alice.connect(&addr, before.bobs_id()).await.unwrap_err();
        assert_matches!(gone, ConnectError::Io { .. } | ConnectError::Upgrade { .. }, "{gone}");

        let after = World::new(ends);
        match after.bob.listen(&addr).await {
            Ok(listener) => {
                after.serve(Arc::new(listener));
                let near = before.alice.connect(&addr, after.bobs_id()).await.unwrap();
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
