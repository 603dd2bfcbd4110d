//! Tells the snapshots of two clusters apart that have one name but different keys.

use septa_core::{Role, group::Group};

use crate::state::note_in;

const FINGERPRINT_LEN: usize = 32;

/// The fingerprints of the two keys of an instance. A single key has the same one twice.
///
/// They guard against mistakes. Whoever can write to the store can also copy them.
#[derive(Clone, Default, Debug)]
pub(crate) struct Fingerprints(Option<[[u8; FINGERPRINT_LEN]; 2]>);

/// Which keys of this instance the writer of a snapshot had.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Shared {
    All,
    /// One of two, while the key is changed.
    One,
    /// The snapshot does not say, because an older version has written it.
    Unknown,
    /// The snapshot cannot say, because it has no entry, or this instance was not told its keys.
    Irrelevant,
    None,
}

impl Fingerprints {
    /// Takes the keyed parts of a proof. No connection has `cluster` as its channel binding, so they open none.
    pub(crate) fn new(group: &Group, cluster: &[u8; 32]) -> Self {
        let proof = group.prove(cluster, Role::Dialer);
        Self(proof.as_chunks().0.last_chunk().copied())
    }

    /// Returns what a snapshot carries after its first entry.
    pub(crate) fn note(&self) -> &[u8] {
        self.0.as_ref().map_or(&[], |keys| keys.as_flattened())
    }

    pub(super) fn compare(&self, entries: &[u8]) -> Shared {
        let Some((ours, note)) = self.0.zip(note_in(entries)) else { return Shared::Irrelevant };
        let Some(theirs) = note.as_chunks::<FINGERPRINT_LEN>().0.first_chunk::<2>() else { return Shared::Unknown };
        match ours.map(|key| theirs.contains(&key)) {
            [true, true] => Shared::All,
            [false, false] => Shared::None,
            _ => Shared::One,
        }
    }
}
