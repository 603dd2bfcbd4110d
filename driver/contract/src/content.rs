//! Files and folders between nodes.

use std::{assert_matches, fs, path::PathBuf, sync::Arc};

use futures_util::future::{join, join_all, join3};
use septa_driver::{
    content::{Content, ContentError, ContentId, PIECE_SIZE},
    node::Node,
    runtime::Runtime,
};
use tempfile::TempDir;

use super::{
    ends::{Ends, any_addr},
    polled::polled,
    world::{LONG, clean_up, cut_off_calls, identity, pattern},
};

const SIZE: usize = 5 * PIECE_SIZE + 1;

struct Computer {
    node: Node,
    files: Content,
    home: TempDir,
}

impl Computer {
    async fn new(runtime: &Arc<dyn Runtime>, seed: u8, known: Option<&Self>) -> Self {
        let (node, home) = (Node::builder(identity(seed)).build(runtime.clone()).unwrap(), TempDir::new().unwrap());
        let files = Content::open(&node, home.path().join("store")).await.unwrap();
        node.bind(&any_addr()).await.unwrap();
        if let Some(known) = known {
            node.connect_to(&known.node.listen_addrs()[0]).await.unwrap();
        }
        Self { node, files, home }
    }

    fn at(&self, path: &str) -> PathBuf {
        self.home.path().join(path)
    }

    fn assert_has(&self, path: &str) {
        assert!(fs::read(self.at(path)).unwrap() == pattern(SIZE));
    }

    async fn end(&self) {
        clean_up(&self.node).await;
    }
}

/// Alice has added the folder `out`, with the file `build.tar` in it.
async fn pair(ends: &Ends) -> (Computer, Computer, ContentId) {
    let alice = Computer::new(&ends.listener, 1, None).await;
    fs::create_dir(alice.at("out")).unwrap();
    fs::write(alice.at("out/build.tar"), pattern(SIZE)).unwrap();
    let id = alice.files.add(alice.at("out")).await.unwrap();
    let bob = Computer::new(&ends.dialer, 2, Some(&alice)).await;
    (alice, bob, id)
}

/// A node that has fetched content serves it after the origin has left.
pub async fn files_and_folders_are_saved_and_passed_on(ends: &Ends) {
    let (mut provider, mut next, folder) = pair(ends).await;
    let file = provider.files.add(provider.at("out/build.tar")).await.unwrap();
    assert_eq!(file, ContentId::of(&pattern(SIZE)));
    for seed in [3, 4] {
        for (id, path) in [(file, "build.tar"), (folder, "in")] {
            next.files.fetch(id).from(provider.node.peer_id()).save(next.at(path)).await.unwrap();
        }
        next.assert_has("build.tar");
        next.assert_has("in/build.tar");
        provider.end().await;
        provider = next;
        next = Computer::new(&ends.dialer, seed, Some(&provider)).await;
    }
    join(provider.end(), next.end()).await;
}

/// Each destination is filled once, by one of the calls that name it.
pub async fn saves_of_one_id_take_turns(ends: &Ends) {
    let (alice, bob, id) = pair(ends).await;
    let results = join_all(["a", "b", "a"].map(|path| bob.files.fetch(id).save(bob.at(path)))).await;
    assert_matches!(results[..], [Ok(_), Ok(_), Err(ContentError::Exists(_))], "{results:?}");
    bob.assert_has("a/build.tar");
    bob.assert_has("b/build.tar");
    join(alice.end(), bob.end()).await;
}

/// A save is dropped after more and more polls, until one ends.
pub async fn a_cancelled_save_does_not_disturb_the_next(ends: &Ends) {
    let (alice, bob, id) = pair(ends).await;
    for polls in 1.. {
        if let Some(result) = polled(polls, bob.files.fetch(id).save(bob.at("in"))).await {
            // The previous call may have been dropped during its rename.
            assert_matches!(result, Ok(_) | Err(ContentError::Exists(_)));
            break;
        }
    }
    bob.assert_has("in/build.tar");
    join(alice.end(), bob.end()).await;
}

/// Waiting calls end, later ones fail, and the store is free.
pub async fn a_shutdown_ends_every_call_and_unlocks_the_store(ends: &Ends) {
    let (alice, bob, id) = pair(ends).await;
    let fetch = alice.files.fetch(ContentId::of(b"unknown")).idle_timeout(LONG).keep();
    let calls = join3(fetch, alice.files.copies(id, 1), alice.files.lost(id));
    let ((fetched, copied, lost), ()) = join(calls, cut_off_calls(&alice.node)).await;
    for result in [fetched.map(drop), copied, lost, alice.files.add(alice.at("out")).await.map(drop)] {
        assert_matches!(result, Err(ContentError::Closed));
    }
    bob.files.shutdown().await;
    assert!(Content::open(&bob.node, alice.at("store")).await.unwrap().has(id));
    bob.end().await;
}
