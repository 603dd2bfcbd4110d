//! What an instance knows about the snapshots in its store, and what it must therefore put and can delete.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
    vec::Vec,
};

use bytes::Bytes;

use super::{format::Defect, name::Name, store::Content};
use crate::state::{State, Versions};

/// Length in bytes below which the whole state is saved each time. A request costs more than that saves.
const MIN_BASE_LEN: usize = 32 << 10;
/// Changes are saved by themselves while the base is at least so many times as long.
const BASE_PER_CHANGES: usize = 32;

#[derive(Default, Debug)]
pub(super) struct Inventory {
    /// The listed snapshots that the state includes.
    merged: BTreeMap<String, Standing>,
    unusable: BTreeMap<String, Defect>,
    base: Option<Base>,
    /// The length of the latest base, in bytes.
    usual_len: usize,
}

/// What follows from a snapshot that the state includes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Standing {
    /// It need not be saved again.
    Valid,
    /// It lacks the fingerprint of a key, so it would be refused once only that key is left.
    Outdated,
    /// The base includes it, so it can go even if nothing new can be stored.
    Replaced,
    /// It was saved with another key. The cluster that has that key may still need it.
    Foreign,
}

/// The whole snapshot beyond which changes are saved.
#[derive(Debug)]
struct Base {
    name: String,
    digest: u128,
    versions: Versions,
    len: usize,
}

/// The steps after which the store has the state.
#[derive(Debug)]
pub(super) struct Plan {
    /// `None` if it has the state already.
    pub(super) put: Option<(String, Bytes)>,
    /// The snapshots to delete afterwards.
    pub(super) replaced: Vec<String>,
}

impl Inventory {
    /// Forgets the snapshots that are gone, and returns those to read.
    pub(super) fn handle_listing(&mut self, names: &BTreeSet<String>) -> Vec<String> {
        if self.base.take_if(|base| !names.contains(&base.name)).is_some() {
            // One of them can be the next base, and none is replaced by the old one.
            self.merged
                .retain(|name, standing| *standing == Standing::Foreign || Name::parse(name) == Some(Name::Copy));
        }
        self.merged.retain(|name, _| names.contains(name));
        self.unusable.retain(|name, _| names.contains(name));
        names.iter().filter(|name| !self.merged.contains_key(*name)).cloned().collect()
    }

    /// Makes the next listing ask for every snapshot again.
    pub(super) fn forget_merged(&mut self) {
        self.merged.clear();
        self.base = None;
    }

    /// Notes a snapshot that the store has and the state includes.
    pub(super) fn add(&mut self, name: String, content: Content, mut standing: Standing) {
        let Content { entries, versions } = content;
        let digest = versions.digest();
        let kind = Name::parse(&name);
        self.unusable.remove(&name);

        match &self.base {
            _ if standing == Standing::Foreign || kind == Some(Name::Copy) => {}
            // Of two with one digest, neither replaces the other. Two members could each delete one.
            Some(base) if kind == Some(Name::Whole(base.digest)) => {}
            Some(base) if base.versions.includes(&versions) => standing = Standing::Replaced,
            _ if standing != Standing::Valid || kind != Some(Name::Whole(digest)) => {}
            Some(base) if !versions.includes(&base.versions) => {}
            _ => {
                self.usual_len = entries.len();
                let old = self.base.replace(Base { name: name.clone(), digest, versions, len: entries.len() });
                self.merged.extend(old.map(|old| (old.name, Standing::Replaced)));
            }
        }
        self.merged.insert(name, standing);
    }

    pub(super) fn add_unusable(&mut self, name: String, defect: Defect) {
        self.unusable.insert(name, defect);
    }

    pub(super) fn first_unusable(&self) -> Option<(&String, Defect)> {
        self.unusable.first_key_value().map(|(name, defect)| (name, *defect))
    }

    pub(super) fn merged_count(&self) -> usize {
        self.merged.len()
    }

    pub(super) fn standing(&self, name: &str) -> Option<Standing> {
        self.merged.get(name).copied()
    }

    /// The length that a snapshot of this store is likely to have.
    pub(super) fn usual_len(&self) -> usize {
        self.usual_len
    }

    /// Returns a snapshot of changes whose base is lost. `digest` is that of the state with all snapshots merged.
    pub(super) fn orphan(&self, digest: u128) -> Option<&String> {
        let has_whole = self.merged.keys().any(|name| matches!(Name::parse(name), Some(Name::Whole(_))));
        let is_complete =
            |name: &String| matches!(Name::parse(name), Some(Name::Changes { state, .. }) if state == digest);
        if has_whole || self.merged.keys().any(is_complete) {
            return None;
        }
        self.merged.keys().find(|name| matches!(Name::parse(name), Some(Name::Changes { .. })))
    }

    /// Decides how to save the state. `note` goes into a new snapshot.
    ///
    /// Changes never replace a whole snapshot: another member may be saving changes beyond that one.
    pub(super) fn plan(&self, state: &State, note: &[u8]) -> Plan {
        let digest = state.digest();
        let whole = Name::Whole(digest);
        if !self.has(whole)
            && let Some(base) = self.base.as_ref().filter(|base| base.len >= MIN_BASE_LEN)
            && let changes = state.export(&base.versions, note)
            && changes.len() <= base.len / BASE_PER_CHANGES
        {
            let name = Name::Changes { state: digest, base: base.digest };
            let replaced = self.deletable(|other, standing| match other {
                Name::Changes { state, .. } => state != digest,
                _ => standing == Standing::Replaced,
            });
            return Plan { put: self.put_unless_stored(name, || changes), replaced };
        }
        let put = self.put_unless_stored(whole, || state.export(&Versions::default(), note));
        Plan { put, replaced: self.deletable(|other, _| other != whole) }
    }

    /// Returns the snapshots that can go without a new one, to make room for it.
    pub(super) fn replaced_by_base(&self) -> Vec<String> {
        self.deletable(|_, standing| standing == Standing::Replaced)
    }

    fn has(&self, wanted: Name) -> bool {
        self.merged.iter().any(|(name, standing)| *standing == Standing::Valid && Name::parse(name) == Some(wanted))
    }

    fn put_unless_stored(&self, name: Name, entries: impl FnOnce() -> Vec<u8>) -> Option<(String, Bytes)> {
        let is_taken = |name: &str| self.unusable.contains_key(name) || self.standing(name) == Some(Standing::Foreign);
        (!self.has(name)).then(|| (name.spell(is_taken), entries().into()))
    }

    fn deletable(&self, is_replaced: impl Fn(Name, Standing) -> bool) -> Vec<String> {
        let is_deletable = |(name, standing): &(&String, &Standing)| match Name::parse(name) {
            None | Some(Name::Copy) => false,
            Some(name) => **standing != Standing::Foreign && is_replaced(name, **standing),
        };
        self.merged.iter().filter(is_deletable).map(|(name, _)| name.clone()).collect()
    }
}
