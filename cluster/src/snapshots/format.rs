//! A snapshot: a magic line, the format's version, a hash of the cluster's name, the entries, and a SHA-256 of all that.

use alloc::vec::Vec;

use sha2::{Digest, Sha256};

const MAGIC: &[u8] = b"septa snapshot\n";
const VERSION: u8 = 1;

/// Why a snapshot cannot be used, as the end of a sentence about it.
pub(crate) type Defect = &'static str;

pub(crate) const DAMAGED: Defect =
    "is damaged or cut short; restore it from a backup, or move it away to go on without it";

pub(crate) const OTHER_KEY: Defect = "was saved by a cluster with another key; give each cluster its own store and move \
    it there, or if that key was this cluster's, start a member with it as its second key";

pub(super) const OTHER_NAME: Defect =
    "belongs to a cluster of another name; check the name, and give each cluster its own store";

const LATER_VERSION: Defect = "has the format of a later version; update this instance";

pub(crate) fn cluster_hash(name: &str) -> [u8; 32] {
    Sha256::new_with_prefix(MAGIC).chain_update(name).finalize().into()
}

pub(crate) fn seal(cluster: &[u8; 32], entries: &[u8]) -> Vec<u8> {
    let head = [MAGIC, &[VERSION], cluster].concat();
    [&head, entries, &Sha256::new_with_prefix(&head).chain_update(entries).finalize()].concat()
}

/// Returns the hash of the cluster's name, without checking the snapshot.
pub(super) fn cluster_of(snapshot: &[u8]) -> Option<&[u8; 32]> {
    snapshot.strip_prefix(MAGIC)?.strip_prefix(&[VERSION])?.first_chunk()
}

/// Returns the entries.
pub(crate) fn open<'s>(cluster: &[u8; 32], snapshot: &'s [u8]) -> Result<&'s [u8], Defect> {
    let (content, hash) = snapshot.split_last_chunk::<32>().ok_or(DAMAGED)?;
    match content.strip_prefix(MAGIC).filter(|_| *Sha256::digest(content) == *hash).and_then(<[u8]>::split_first) {
        None => Err(DAMAGED),
        Some((&VERSION, rest)) => rest.strip_prefix(cluster).ok_or(OTHER_NAME),
        Some(_) => Err(LATER_VERSION),
    }
}
