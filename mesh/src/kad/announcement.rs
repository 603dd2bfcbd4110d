//! The second half of providing a key: tells the closest servers, and finds out which of them can have stored it.

use alloc::{collections::BTreeMap, vec::Vec};

use septa_core::PeerId;

use super::{NotStored, wire::Kind};

/// Number of servers that make an announcement a success.
const QUORUM: usize = 15;

#[derive(Debug)]
pub(super) struct Announcement {
    unsent: Vec<PeerId>,
    servers: BTreeMap<PeerId, Server>,
    has_converged: bool,
}

#[derive(Debug)]
struct Server {
    stage: Stage,
    /// Whether the server was sent an address. go-libp2p and js-libp2p drop a record without one.
    has_addr: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    Telling,
    /// The server is asked for the key's providers, because it may have dropped the record.
    Checking,
    Stored,
    Dropped,
    Lost,
}

/// What became of the stream of an `ADD_PROVIDER`, which has no response.
#[derive(Clone, Copy, Debug)]
pub(super) enum Delivery {
    Sent,
    /// js-libp2p resets the stream after it has stored a record. Every other server does so to refuse one.
    Reset,
    Lost,
}

impl Announcement {
    pub(super) fn new(servers: Vec<PeerId>, has_converged: bool) -> Self {
        let new = |peer: &PeerId| (*peer, Server { stage: Stage::Telling, has_addr: false });
        Self { servers: servers.iter().map(new).collect(), unsent: servers, has_converged }
    }

    /// Returns the next request. `has_addr` tells whether this node has an address for a server.
    pub(super) fn poll_next(&mut self, has_addr: impl Fn(&PeerId) -> bool) -> Option<(PeerId, Kind)> {
        let peer = self.unsent.pop()?;
        let server = self.servers.get_mut(&peer)?;
        if server.stage == Stage::Checking {
            return Some((peer, Kind::GetProviders));
        }
        server.has_addr = has_addr(&peer);
        Some((peer, Kind::AddProvider))
    }

    /// Returns whether the server now counts. Only the first call for a server has an effect.
    pub(super) fn handle_told(&mut self, peer: PeerId, delivery: Delivery) -> bool {
        let Some(server) = self.servers.get_mut(&peer).filter(|known| known.stage == Stage::Telling) else {
            return false;
        };
        server.stage = match delivery {
            Delivery::Sent if server.has_addr => Stage::Stored,
            // A Septa server fills in the addresses that it knows, such as the one that it has dialed.
            Delivery::Sent | Delivery::Reset => Stage::Checking,
            Delivery::Lost => Stage::Lost,
        };
        self.unsent.extend((server.stage == Stage::Checking).then_some(peer));
        server.stage == Stage::Stored
    }

    /// Returns whether the server now counts. A response that `is_full` can have left this node out.
    pub(super) fn handle_checked(&mut self, peer: PeerId, is_listed: bool, is_full: bool) -> bool {
        let Some(server) = self.servers.get_mut(&peer) else { return false };
        server.stage = if is_listed || is_full && server.has_addr { Stage::Stored } else { Stage::Dropped };
        server.stage == Stage::Stored
    }

    /// Once every server has an outcome, returns whether the announcement is complete.
    pub(super) fn poll_end(&self) -> Option<bool> {
        let is_open = self.count(|server| matches!(server.stage, Stage::Telling | Stage::Checking)) > 0;
        let stored = self.count(|server| server.stage == Stage::Stored);
        (!is_open).then_some(self.has_converged && stored >= QUORUM.min(self.servers.len()))
    }

    /// Whether repeating the announcement soon would gain nothing. Only a new address helps where one is lacking.
    pub(super) fn is_settled(&self) -> bool {
        self.has_converged && self.count(|server| server.stage == Stage::Stored || server.lacks_addr()) >= QUORUM
    }

    /// The reason, if the servers that were reached have all dropped the record.
    pub(super) fn failure(&self) -> Option<NotStored> {
        match () {
            () if self.count(|server| server.stage == Stage::Stored) > 0 => None,
            () if self.count(Server::lacks_addr) > 0 => Some(NotStored::NoAddress),
            () => (self.count(|server| server.stage == Stage::Dropped) > 0).then_some(NotStored::Refused),
        }
    }

    fn count(&self, is_counted: impl Fn(&Server) -> bool) -> usize {
        self.servers.values().filter(|server| is_counted(server)).count()
    }
}

impl Server {
    fn lacks_addr(&self) -> bool {
        self.stage == Stage::Dropped && !self.has_addr
    }
}
