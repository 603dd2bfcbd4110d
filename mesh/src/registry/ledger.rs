//! The current index of each key, and the catalogue that results. Knows nothing of peers.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    format,
    sync::Arc,
    vec::Vec,
};
use core::{fmt, ops::Range};

use bytes::Bytes;
use septa_core::{Identity, PeerId, crypto::Provider, machine::Violation};

use super::{
    Catalogue, Head, Package, PublishError, Record, Saved,
    head::{Mark, signing_key},
    index,
    record::Entry,
};
use crate::{folder, hash::ContentId};

pub(super) struct Ledger {
    pub(super) catalogue: Catalogue,
    /// The keys whose state has changed since it was last taken for saving.
    pub(super) unsaved: BTreeSet<PeerId>,
    /// The keys that have reached `max_kept_len`, in that order.
    pub(super) exhausted: Vec<PeerId>,
    /// Number of indexes taken or signed since the start.
    pub(super) changes: u64,
    held: BTreeMap<PeerId, Held>,
    identity: Arc<Identity>,
    provider: Arc<dyn Provider>,
    max_kept_len: usize,
}

struct Held {
    saved: Saved,
    mark: Mark,
    /// The last index that its successor did not continue. A publisher with a restored backup asks for it.
    replaced: Option<(ContentId, Bytes)>,
}

impl Ledger {
    pub(super) fn new(
        owner: PeerId,
        identity: Arc<Identity>,
        provider: Arc<dyn Provider>,
        max_kept_len: usize,
    ) -> Self {
        Self {
            catalogue: Catalogue::new(owner),
            unsaved: BTreeSet::new(),
            exhausted: Vec::new(),
            changes: 0,
            held: BTreeMap::new(),
            identity,
            provider,
            max_kept_len,
        }
    }

    pub(super) fn own_key(&self) -> PeerId {
        self.identity.peer_id()
    }

    pub(super) fn get(&self, key: &PeerId) -> Option<&Saved> {
        self.held.get(key).map(|held| &held.saved)
    }

    pub(super) fn marks(&self) -> impl Iterator<Item = (PeerId, Mark)> {
        self.held.iter().filter(|(key, _)| self.catalogue.follows(key)).map(|(key, held)| (*key, held.mark))
    }

    /// Returns bytes of the index `id`. The current index stands in for an unknown one, which it usually continues.
    pub(super) fn read(&self, key: &PeerId, id: &ContentId, range: Range<usize>) -> Option<&[u8]> {
        let held = self.held.get(key)?;
        let replaced = held.replaced.as_ref().filter(|(replaced, _)| replaced == id);
        replaced.map_or(&held.saved.index, |(_, index)| index).get(range)
    }

    /// Whether the index of `head` can have news. For the own key, a lower head can.
    pub(super) fn wants(&self, head: &Head) -> bool {
        let is_news = |held: &Saved| *head > held.head || (head.key == self.own_key() && head.id != held.head.id);
        self.catalogue.follows(&head.key) && self.get(&head.key).is_none_or(is_news)
    }

    /// Whether the current index continues the one of `head`. Costs a hash.
    pub(super) fn continues(&self, head: &Head) -> bool {
        let held = self.get(&head.key).filter(|held| held.head >= *head);
        held.and_then(|held| held.index.get(..head.size)).is_some_and(|start| head.names(start))
    }

    pub(super) fn restore(&mut self, mut all: Vec<Saved>) {
        all.sort_by_key(|saved| (saved.key() != self.catalogue.owner(), saved.key()));
        all.retain(|saved| {
            let records = index::split(&saved.kept).filter_map(|entry| entry.ok()?.decode().ok()?);
            self.catalogue.extend(saved.key(), records);
            self.catalogue.follows(&saved.key())
        });
        // Only now that all versions have their first content again can the indexes show the conflicts.
        for mut saved in all {
            if saved.kept != saved.index
                && let Ok(kept) = self.apply(saved.key(), &saved.kept, &saved.index)
            {
                saved.kept = kept.into();
            }
            self.held.insert(saved.key(), Held { mark: saved.head.mark(), saved, replaced: None });
        }
    }

    /// Checks that this node can sign `record`. False if it would change nothing.
    pub(super) fn check(&self, record: &Record) -> Result<bool, PublishError> {
        signing_key(&self.own_key())?;
        record.validate()?;
        index::entries(&record.encode()).map_err(|_| PublishError::TooLong)?;
        if let Record::Admit(_, key) = record {
            signing_key(key)?;
        }
        // Not part of `validate`, because existing indexes can have such a release.
        if let Record::Release(Package { name, version, .. }, _) = record
            && format!("{name}@{version}").len() > folder::MAX_NAME_LEN
        {
            return Err(PublishError::VersionTooLong);
        }
        if let Record::Release(package, _) = record {
            package.check_labels()?;
        }
        self.catalogue.check(self.own_key(), record)
    }

    /// Signs encoded records that have passed [`check`](Self::check).
    pub(super) fn append(&mut self, time: u64, added: &[u8]) -> Result<(), PublishError> {
        let (index, kept_len) = self.get(&self.own_key()).map_or((&[][..], 0), |own| (&own.index, own.kept.len()));
        let entries = Vec::from_iter(index::split(index).chain(index::split(added)).flatten());
        let before = |last: &Entry<'_>| kept_len.saturating_add(added.len()).saturating_sub(last.encoded_len());
        if entries.last().is_some_and(|last| !self.has_room(before(last), last)) {
            return Err(PublishError::Exhausted);
        }
        self.sign(time, index::join(&entries)).ok_or(PublishError::Exhausted)
    }

    /// The length of the lists of owners and of the kept yanks in this node's index.
    pub(super) fn own_rulings_len(&self) -> usize {
        let entries = self.get(&self.own_key()).into_iter().flat_map(|own| index::split(&own.index).flatten());
        entries.filter(|entry| entry.is_owners() || entry.is_kept_yanks()).map(|entry| entry.encoded_len()).sum()
    }

    /// Takes the index that a verified head names. If it is malformed, nothing changes.
    pub(super) fn receive(&mut self, head: Head, index: Bytes) -> Result<(), Violation> {
        let Some(own) = self.get(&head.key).filter(|_| head.key == self.own_key()).cloned() else {
            return if self.wants(&head) { self.adopt(head, index) } else { Ok(()) };
        };
        let mut forks = [(&own.head, index::entries(&own.index)?), (&head, index::entries(&index)?)];
        forks.sort_by_key(|(head, _)| *head);
        let [(lower, lower_entries), (higher, higher_entries)] = forks;
        // The fork that has been quiet for longer probably has the content that others have seen.
        let merged = index::merge(&higher_entries, &lower_entries, lower.time <= higher.time);
        // Taken from the forks, so that two computers which merge at once sign the same head.
        let time = lower.time.max(higher.time);
        if head > own.head {
            self.adopt(head, index)?;
        }
        // If this fails, the key was stolen, and the next publication reports that it is exhausted.
        merged.and_then(|merged| self.sign(time, merged));
        Ok(())
    }

    fn sign(&mut self, time: u64, index: Vec<u8>) -> Option<()> {
        signing_key(&self.own_key()).ok()?;
        let number = self.get(&self.own_key()).map_or(0, |own| own.head.number).checked_add(1)?;
        let head = Head::sign((&self.identity, &*self.provider), &self.catalogue.owner(), number, time, &index);
        self.adopt(head, index.into()).ok()
    }

    fn adopt(&mut self, head: Head, index: Bytes) -> Result<(), Violation> {
        index::entries(&index)?;
        let key = head.key;
        let old = self.get(&head.key).cloned();
        let added = old.as_ref().and_then(|old| index.strip_prefix(&old.index[..]));
        let kept = self.apply(key, old.as_ref().map_or(&[], |old| &old.kept), added.unwrap_or(&index))?;
        let kept = if kept == index { index.clone() } else { kept.into() };
        let replaced = match added {
            Some(_) => self.held.remove(&key).and_then(|held| held.replaced),
            None => old.map(|old| (old.head.id, old.index)),
        };

        self.held.insert(key, Held { mark: head.mark(), saved: Saved { head, index, kept }, replaced });
        self.unsaved.insert(key);
        self.changes = self.changes.wrapping_add(1);
        Ok(())
    }

    /// Gives `records` to the catalogue, and returns `kept` followed by those that it has accepted.
    fn apply(&mut self, key: PeerId, kept: &[u8], records: &[u8]) -> Result<Vec<u8>, Violation> {
        let decoded = index::split(records).map(|entry| Ok((entry?, entry?.decode()?)));
        let decoded = decoded.collect::<Result<Vec<_>, Violation>>()?;
        let mut kept = kept.to_vec();
        for (entry, record) in decoded {
            if !self.has_room(kept.len(), &entry) {
                self.exhausted.extend((!self.exhausted.contains(&key)).then_some(key));
            } else if record.is_some_and(|record| self.catalogue.apply(key, record)) {
                entry.write(&mut kept);
            }
        }

        self.catalogue.refresh();
        Ok(kept)
    }

    /// Forgetting old releases instead would let a thief flush a version out and then replace it.
    fn has_room(&self, kept_len: usize, entry: &Entry<'_>) -> bool {
        kept_len < self.max_kept_len || !(entry.is_about_package() || entry.is_owners())
    }
}

impl fmt::Debug for Ledger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ledger").field("owner", &self.catalogue.owner()).finish_non_exhaustive()
    }
}
