//! Keys, records and indexes for tests. Key number 0 owns the registry. Every function panics on bad input.
#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "a test helper reports by panicking")]

use alloc::{string::ToString, sync::Arc, vec::Vec};

use bytes::Bytes;
use septa_core::{
    Identity, Instant, PeerId, Role, Seed,
    crypto::RustCrypto,
    machine::{Machine, Out, Peer, Violation},
    testing::swarm::arrival,
};

use super::{
    Artifact, Config, Follower, Head, Package, Record, Saved,
    wire::{Message, PART_LEN},
};
use crate::hash::ContentId;

/// Returns the identity with this number.
pub fn identity(number: usize) -> Identity {
    Identity::from_ed25519_seed(blake3::hash(number.to_string().as_bytes()).into())
}

/// Returns the key with this number.
pub fn key(number: usize) -> PeerId {
    identity(number).peer_id()
}

/// Returns a follower that signs with key `number`.
pub fn follower(config: Config, number: usize, saved: Vec<Saved>) -> Follower {
    let seed = Seed::from_bytes([number as u8; 32]);
    Follower::new(config, key(0), identity(number).into(), Arc::new(RustCrypto), seed, saved).unwrap()
}

/// Admits key `number`.
pub fn admit(name: &str, number: usize) -> Record {
    Record::Admit(name.parse().unwrap(), key(number))
}

/// Parses a text like `tool@1.2.0`.
pub fn package(text: &str) -> Package {
    let (name, version) = text.split_once('@').unwrap();
    Package::new(name.parse().unwrap(), version.parse().unwrap())
}

/// Describes a file with this content.
pub fn artifact(content: &str) -> Artifact {
    Artifact { id: ContentId::of(content.as_bytes()), size: content.len() as u64, sha256: [7; 32] }
}

/// Publishes a version like `tool@1.2.0`.
pub fn release(text: &str, content: &str) -> Record {
    Record::Release(package(text), artifact(content))
}

/// Signs any records with key `signer`, as head `number`.
pub fn signed(signer: usize, number: u64, records: &[Record]) -> Saved {
    signed_bytes(signer, number, records.iter().flat_map(Record::encode).collect())
}

pub(crate) fn signed_bytes(signer: usize, number: u64, index: Bytes) -> Saved {
    let head = Head::sign((&identity(signer), &RustCrypto), &key(0), number, number, &index);
    Saved { head, kept: index.clone(), index }
}

/// Returns the state that a follower has not saved yet, after a round trip through its files.
pub fn save(follower: &mut Follower) -> Vec<Saved> {
    let files = core::iter::from_fn(|| follower.poll_unsaved()).map(|saved| saved.encode());
    files.map(|file| Saved::decode(&key(0), &file.into()).unwrap()).collect()
}

/// A scripted neighbour.
#[derive(Clone, Copy)]
pub(crate) struct Script(pub(crate) Peer);

impl Script {
    pub(crate) fn connect(to: &mut Follower, now: Instant, number: usize) -> Self {
        to.handle_peer(now, Peer::new(number), &to.topic().clone(), &arrival(number, Role::Dialer, 0));
        Self(Peer::new(number))
    }

    pub(crate) fn send(self, to: &mut Follower, now: Instant, message: &Message<'_>) -> Result<(), Violation> {
        to.handle_message(now, self.0, message.encode().into())
    }

    pub(crate) fn receive(self, from: &mut Follower, now: Instant) -> Option<Bytes> {
        let mut out = Out::unframed();
        from.poll_message(now, self.0, &mut out);
        out.drain().next()
    }

    /// Offers an index and answers the wants for it. Returns the number of its bytes that were sent.
    pub(crate) fn serve(self, to: &mut Follower, now: Instant, saved: &Saved) -> Result<usize, Violation> {
        self.send(to, now, &Message::Head(saved.head.clone()))?;
        let mut sent = 0;
        while let Some(message) = self.receive(to, now) {
            let Message::Want(want) = Message::decode(&message).unwrap() else { continue };
            sent = want.range.len().saturating_add(sent);
            for bytes in saved.index[want.range].chunks(PART_LEN) {
                self.send(to, now, &Message::Part { request: want.request, bytes })?;
            }
        }
        Ok(sent)
    }
}
