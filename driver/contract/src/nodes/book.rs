//! The stored address book.

use septa_driver::node::{Event, Misbehaviour};

use super::{
    pair::{each_pair, end},
    subject::Setup,
};
use crate::{ends::Ends, world::identity};

/// A node of either kind continues with the file of the other: it dials the kept peer, and denies the banned one.
pub fn a_restart_keeps_peers_and_bans(ends: &Ends) {
    each_pair(ends, async |pair| {
        let folder = tempfile::tempdir().unwrap();
        let stored = Setup { book: Some(folder.path().join("book")), ..Setup::default() };
        let (friend, enemy) =
            (pair.start_listener(2, Setup::default()).await, pair.start_dialer(3, Setup::default()).await);
        let before = pair.start_dialer(1, stored.clone()).await;
        before.keep(&friend);
        before.ban(identity(4).peer_id());
        before.report(&enemy, Misbehaviour::ForgedData);
        before.shutdown().await;
        // It holds the lock of the file.
        drop(before);

        let after = pair.start_listener(1, stored).await;
        pair.eventually(|| after.link(&friend).is_some()).await;
        assert_eq!(after.count("septa_bans", &[]), 2);
        assert_eq!(after.ban_cause(&enemy), Some(Misbehaviour::ForgedData));
        enemy.keep(&after);
        after.event(|event| matches!(event, Event::Denied { peer, .. } if peer == Some(enemy.id)).then_some(())).await;
        end([&after, &friend, &enemy]).await;
    });
}
