//! Snapshots that are damaged before or after their checksum is computed.

use bytes::Bytes;
use septa_core::{Instant, testing::fuzz::Input};

use super::{cluster_faults::damage, instances::instance};
use crate::{
    cache::{Bucket, Command},
    snapshots::format::{cluster_hash, seal},
    state::Versions,
    testing::MemoryStore,
};

/// A snapshot is loaded whole, or is reported and left as it is.
pub fn cluster_snapshot(data: &[u8]) {
    let (input, now, hash) = (&mut Input::new(data), Instant::EPOCH, cluster_hash("fuzz"));
    let (mut old, mut new, store) = (instance(0, false, now), instance(1, true, now), MemoryStore::default());
    old.set_state(now, "kept", b"value").unwrap();
    old.delete_state(now, "deleted").unwrap();
    old.request(now, &Bucket::new("cleared"), Command::Clear).unwrap();
    let (entries, is_forged) = (old.state().export(&Versions::default(), &[7; 64]), input.bool());
    let snapshot = Bytes::from(if is_forged {
        seal(&hash, &damage(&entries, input))
    } else {
        damage(&seal(&hash, &entries), input)
    });
    store.objects().insert("old.snapshot".into(), snapshot.clone());
    new.enable_snapshots(now);
    let flush = new.flush(now);
    while let Some(call) = new.poll_store() {
        new.handle_store(now, store.serve(call));
    }
    match new.flushed(flush).unwrap() {
        Ok(()) => assert!(is_forged || new.state().digest() == old.state().digest()),
        Err(_) => assert!(store.objects().values().eq([&snapshot]) && !new.problems().is_empty()),
    }
}
