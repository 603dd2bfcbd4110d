//! One node's part in one registry.

mod announcements;
mod machine;
mod metrics;
mod neighbour;
mod offers;
mod pace;
pub(super) mod publishing;
mod transfers;

use alloc::{
    collections::{BTreeMap, BTreeSet},
    format,
    sync::Arc,
    vec::Vec,
};
use core::time::Duration;

use septa_core::{
    Identity, Instant, PeerId, ProtocolId, Seed, SeedStream, crypto::Provider, machine::Peer, metrics::Tally,
};

use super::{Access, Catalogue, Config, Conflict, Head, InvalidKey, Release, Saved, head::signing_key, ledger::Ledger};
use crate::sample::shuffled;
use announcements::Announcements;
use neighbour::Neighbour;
use offers::Offers;
pub use transfers::MAX_DOWNLOADS;

/// The name of a registry's protocol is this, and 16 hexadecimal digits of the BLAKE3 hash of its key.
pub const PROTOCOL_PREFIX: &str = "/septa/registry/1.0.0/";
/// The first pause between two searches for followers. It doubles up to [`Config::compare_interval`].
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// The output of a [`Follower`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Event {
    /// Publish this head on the [topic](Follower::topic).
    Gossip(Vec<u8>),
    /// A release is new to this node.
    Released(Arc<Release>),
    /// Other content for a known version was refused.
    Conflict(Conflict),
    /// A key has reached [`Config::max_kept_len`]. Its further releases and yanks are refused.
    Exhausted(PeerId),
    /// Too few followers are connected. Ask the DHT, if there is one, and call [`Follower::handle_found`].
    FindFollowers,
}

/// Follows one registry and publishes in it: a [`Machine`](septa_core::machine::Machine).
///
/// New heads travel on a gossip [topic](Self::topic): carry out [`Event::Gossip`], and let
/// [`handle_gossip`](Self::handle_gossip) validate. The machine's own protocol compares heads with connected followers,
/// and gets from them the end of an index that this node lacks.
///
/// Store each result of [`poll_unsaved`](Self::poll_unsaved) under its key, and give the latest ones to
/// [`new`](Self::new) after a restart. At the registry's owner, call [`confirm_owners`](Self::confirm_owners) whenever
/// [`has_unconfirmed`](Self::has_unconfirmed) is true.
#[derive(Debug)]
pub struct Follower {
    config: Config,
    protocol: [ProtocolId; 1],
    pub(super) ledger: Ledger,
    neighbours: BTreeMap<Peer, Neighbour>,
    announcements: Announcements,
    offers: Offers,
    /// The neighbours that may be owed a message.
    ready: BTreeSet<Peer>,
    rng: SeedStream,
    next_comparison: Option<Instant>,
    search: Search,
    reported: Reported,
    /// The ledger's number of changes when the owners of names were last confirmed.
    confirmed: Option<u64>,
    /// The end of the pause after a confirmation.
    next_confirmation: Option<Instant>,
    publications: Tally,
    searches: Tally,
}

fn protocol_of(name: &[u8]) -> Option<ProtocolId> {
    ProtocolId::new(&format!("{PROTOCOL_PREFIX}{:.16}", blake3::hash(name).to_hex().as_str())).ok()
}

/// The search for further followers.
#[derive(Debug)]
struct Search {
    next: Instant,
    interval: Duration,
    is_unreported: bool,
    found: Vec<PeerId>,
}

/// How many items of the ledger's lists have been events. So events need no queue.
#[derive(Default, Debug)]
struct Reported {
    releases: usize,
    conflicts: usize,
    exhausted: usize,
}

impl Follower {
    /// Follows the registry of `owner`. `identity` signs this node's records, and need not be the node's own.
    ///
    /// `saved` has the latest result of [`poll_unsaved`](Self::poll_unsaved) for each key. It causes no events.
    ///
    /// # Errors
    /// `owner` cannot sign.
    pub fn new(
        config: Config,
        owner: PeerId,
        identity: Arc<Identity>,
        provider: Arc<dyn Provider>,
        mut seed: Seed,
        saved: Vec<Saved>,
    ) -> Result<Self, InvalidKey> {
        signing_key(&owner)?;
        let mut ledger = Ledger::new(owner, identity, provider, config.max_kept_len);
        ledger.restore(saved);

        let releases = ledger.catalogue.log().len();
        let conflicts = ledger.catalogue.conflicts().len();
        Ok(Self {
            config: Config { compare_interval: config.compare_interval.max(MIN_INTERVAL), ..config },
            protocol: [protocol_of(owner.as_bytes()).ok_or(InvalidKey(owner))?],
            reported: Reported { releases, conflicts, exhausted: ledger.exhausted.len() },
            ledger,
            neighbours: BTreeMap::new(),
            announcements: Announcements::default(),
            offers: Offers::default(),
            ready: BTreeSet::new(),
            rng: seed.public_stream(),
            next_comparison: None,
            confirmed: None,
            next_confirmation: None,
            publications: Tally::default(),
            searches: Tally::default(),
            search: Search { next: Instant::EPOCH, interval: MIN_INTERVAL, is_unreported: false, found: Vec::new() },
        })
    }

    /// Hides a registry that has a read key from other peers. Run the result behind the gate of [`Access::group`].
    ///
    /// The name of the protocol then no longer shows the owner. New heads go from follower to follower instead of over
    /// the [topic](Self::topic), because any peer can subscribe to that.
    #[must_use]
    pub fn with_access(mut self, access: &Access) -> Self {
        if let Access::ReadKey(key) = access
            && let Some(protocol) =
                protocol_of(&[self.catalogue().owner().as_bytes(), key.to_hex().as_bytes()].concat())
        {
            self.protocol = [protocol];
            self.announcements.avoids_topic = true;
        }
        self
    }

    /// The publishers and releases that this node knows.
    pub fn catalogue(&self) -> &Catalogue {
        &self.ledger.catalogue
    }

    /// The name of the registry's gossip topic, and of its protocol.
    pub fn topic(&self) -> &ProtocolId {
        &self.protocol[0]
    }

    /// The key with which this node signs.
    pub fn key(&self) -> PeerId {
        self.ledger.own_key()
    }

    /// The newest head of a key whose index this node has.
    pub fn head(&self, key: &PeerId) -> Option<&Head> {
        self.ledger.get(key).map(|saved| &saved.head)
    }

    /// The connected peers that follow the registry.
    pub fn followers(&self) -> impl Iterator<Item = PeerId> {
        self.neighbours.values().map(|neighbour| neighbour.id)
    }

    /// Whether a follower is connected, and this node has all that the connected followers have offered.
    ///
    /// Except at the owner, this needs the owner's index: two newcomers have nothing to tell each other.
    pub fn is_synced(&self) -> bool {
        let owner = self.catalogue().owner();
        let is_awaited = |from: &Neighbour| {
            from.asked.awaited_until.is_some() || from.transfers.heads().any(|head| self.ledger.wants(head))
        };
        (self.key() == owner || self.head(&owner).is_some())
            && self.offers.is_idle()
            && self.neighbours.values().any(|neighbour| neighbour.asked.is_answered)
            && !self.neighbours.values().any(is_awaited)
    }

    /// Whether a connected follower has confirmed this node's latest index, or there is no such index.
    pub fn is_announced(&self) -> bool {
        let mark = self.head(&self.key()).map(Head::mark);
        mark.is_none() || self.neighbours.values().any(|neighbour| neighbour.own_mark == mark)
    }

    /// Dials a few of the peers that a search for followers has found.
    pub fn handle_found(&mut self, mut peers: Vec<PeerId>) {
        peers.retain(|peer| self.followers().all(|known| known != *peer));
        self.search.found = shuffled(peers, &mut self.rng).take(self.config.min_followers).collect();
    }

    /// Whether [`poll_unsaved`](Self::poll_unsaved) has something.
    pub fn has_unsaved(&self) -> bool {
        !self.ledger.unsaved.is_empty()
    }

    /// Returns the state of a key that has changed. The owner's comes first, because the others depend on it.
    pub fn poll_unsaved(&mut self) -> Option<Saved> {
        let owner = self.catalogue().owner();
        let key = self.ledger.unsaved.take(&owner).or_else(|| self.ledger.unsaved.pop_first())?;
        self.ledger.get(&key).cloned()
    }
}
