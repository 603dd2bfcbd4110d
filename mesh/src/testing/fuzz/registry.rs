//! The decoders and the machine of the registry.

use alloc::{string::ToString, vec, vec::Vec};
use core::time::Duration;

use bytes::Bytes;
use septa_core::{
    Instant,
    testing::{fuzz::any_machine, swarm::peer_id},
};

use crate::registry::{
    Config, Follower, Saved, Spec,
    fixtures::{Script, admit, artifact, follower, key, release, save, signed, signed_bytes},
    index,
    wire::Message,
};

/// Decodes a message, and a request for a package. Both must survive a round trip.
pub fn registry_wire(data: &[u8]) {
    if let Ok(message) = Message::decode(data) {
        assert_eq!(message.encode(), data);
    }
    if let Ok(Ok(spec)) = str::from_utf8(data).map(str::parse::<Spec>) {
        assert_eq!(spec.to_string().parse(), Ok(spec));
    }
}

/// Gives the owner any index under its own key. No version may change, also not after a restart.
pub fn registry_index(data: &[u8]) {
    for record in index::entries(data).iter().flatten().filter_map(|entry| entry.decode().ok()?) {
        assert_eq!(index::entries(&record.encode()).unwrap()[0].decode(), Ok(Some(record)));
    }
    let (mut node, fork) = (owner(), signed_bytes(0, data.len() as u64 % 3, Bytes::copy_from_slice(data)));
    _ = Script::connect(&mut node, Instant::EPOCH, 0).serve(&mut node, Instant::EPOCH, &fork);
    assert_sound(&node);
    if node.has_unsaved() {
        let restarted = follower(Config::default(), 0, save(&mut node));
        assert_eq!(restarted.catalogue().log(), node.catalogue().log());
        assert_eq!(restarted.catalogue().search(""), node.catalogue().search(""));
    }
}

/// Opens a saved state whose checksum is right.
pub fn registry_saved(data: &[u8]) {
    if let Ok(saved) = Saved::decode(&key(0), &[data, blake3::hash(data).as_bytes()].concat().into()) {
        assert_eq!(Saved::decode(&key(0), &saved.encode().into()).as_ref(), Ok(&saved));
        follower(Config::default(), 1, vec![saved]);
    }
}

/// Runs the owner among hostile peers, which have no key. Only its own releases may appear.
pub fn registry_machine(data: &[u8]) {
    any_machine(data, owner(), |node, now, bytes| {
        node.handle_gossip(now, &peer_id(1), bytes);
        node.append(now, Duration::ZERO, &release(&alloc::format!("tool@1.{}.0", bytes.len() % 8), "")).unwrap();
        assert!(node.catalogue().log().iter().all(|release| release.id == artifact("").id));
    });
}

fn owner() -> Follower {
    follower(Config::default(), 0, vec![signed(0, 1, &[admit("alice", 0), release("tool@1.0.0", "")])])
}

fn assert_sound(node: &Follower) {
    let catalogue = node.catalogue();
    let first = &catalogue.log()[0];
    assert_eq!(catalogue.release(&first.name, &first.version), Some(first));
    for hit in catalogue.search("") {
        assert!(catalogue.search(hit.name.package.as_str()).contains(&hit));
        let resolved = catalogue.resolve(&[hit.name.to_string().parse().unwrap()]);
        assert!(resolved.iter().all(|all: &Vec<_>| all[0] == *hit) && !hit.description.contains(char::is_control));
    }
}
