//! The providers of a search that the node cannot dial at the addresses in their records.

use alloc::{collections::BTreeMap, vec::Vec};

use septa_core::{PeerId, multiaddr::Transports};

use super::{Contact, contact::is_name, wire::MAX_PROVIDERS};

/// Maximum number of providers that one search looks up. Stops a liar from causing a hundred lookups.
const MAX_LOOKUPS: usize = 20;

/// They matter only if the search finds too few others. They are then looked up, and reported last.
#[derive(Default, Debug)]
pub(super) struct Deferred {
    /// At most [`MAX_PROVIDERS`], each with the server that has named it.
    providers: Vec<(Contact, Option<PeerId>)>,
    /// The providers whose lookups have begun, and whether those still run.
    lookups: BTreeMap<PeerId, bool>,
    /// Number of lookups that can run at once: 0 until the search has asked its servers, then the missing results.
    pub(super) wanted: usize,
    pub(super) transports: Transports,
}

impl Deferred {
    pub(super) fn add(&mut self, provider: &Contact, source: Option<PeerId>) {
        let has_room = self.providers.len() < MAX_PROVIDERS;
        match self.providers.iter_mut().find(|(known, _)| known.id == provider.id) {
            Some(known) if known.0.addrs.is_empty() => *known = (provider.clone(), source),
            None if has_room => self.providers.push((provider.clone(), source)),
            _ => {}
        }
    }

    pub(super) fn remove(&mut self, peer: &PeerId) {
        self.providers.retain(|(known, _)| known.id != *peer);
    }

    /// Returns a provider to look up.
    pub(super) fn poll_lookup(&mut self) -> Option<(Contact, Option<PeerId>)> {
        let next = self.next()?.clone();
        let (provider, _) = &next;
        self.lookups.insert(provider.id, true);
        Some(next)
    }

    pub(super) fn handle_looked_up(&mut self, peer: PeerId) {
        self.lookups.insert(peer, false);
    }

    pub(super) fn is_busy(&self) -> bool {
        self.running() > 0 || self.next().is_some()
    }

    pub(super) fn into_contacts(self) -> impl Iterator<Item = Contact> {
        self.providers.into_iter().map(|(provider, _)| provider)
    }

    fn running(&self) -> usize {
        self.lookups.values().filter(|is_running| **is_running).count()
    }

    /// Servers forget a provider's addresses before its record. One with only other transports would be found in vain.
    fn next(&self) -> Option<&(Contact, Option<PeerId>)> {
        (self.running() < self.wanted && self.lookups.len() < MAX_LOOKUPS).then_some(())?;
        self.providers.iter().find(|(it, _)| {
            (it.addrs.is_empty() || it.usable(self.transports).any(is_name)) && !self.lookups.contains_key(&it.id)
        })
    }
}
