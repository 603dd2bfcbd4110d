//! Follows `/dnsaddr` names through their TXT records (multiaddr specification, `protocols/DNSADDR.md`).

use alloc::{
    collections::BTreeSet,
    format,
    string::{String, ToString},
    vec::Vec,
};
use core::time::Duration;

use septa_core::{Multiaddr, PeerId, multiaddr::Protocol};

use super::Cause;

/// Maximum length of a chain of `/dnsaddr` names. Stops a name server that invents ever new ones.
pub const MAX_DEPTH: u8 = 4;
/// Maximum number of TXT lookups in one round. Stops a name server from multiplying them at each level.
pub const MAX_NAMES: usize = 64;
/// Maximum number of addresses taken from TXT records in one round. Bounds the dials that a name server can cause.
pub const MAX_LISTED: usize = 256;
/// Time allowed for all TXT lookups of one round. Stops a silent name server from holding the round up.
pub const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The lookups of one round.
#[derive(Default, Debug)]
pub(super) struct Lookups {
    names: Vec<Name>,
    /// Number of `names` that were handed to the resolver.
    started: usize,
    listed: BTreeSet<Multiaddr>,
}

#[derive(Debug)]
struct Name {
    name: String,
    /// Only addresses of this peer count.
    peer: Option<PeerId>,
    depth: u8,
    is_open: bool,
}

impl Name {
    fn fails(&self, why: impl ToString) -> Cause {
        Cause::Lookup { name: self.name.clone(), why: why.to_string() }
    }
}

/// Returns the name of a `/dnsaddr` address.
pub(super) fn name_of(addr: &Multiaddr) -> Option<&str> {
    if let Protocol::Dnsaddr(name) = addr.protocols().next()? { Some(name) } else { None }
}

impl Lookups {
    /// Queues a name. False if it is known or exceeds a limit.
    pub(super) fn add(&mut self, name: &str, peer: Option<PeerId>, depth: u8) -> bool {
        let is_taken = depth <= MAX_DEPTH
            && self.names.len() < MAX_NAMES
            && !self.names.iter().any(|known| known.peer == peer && known.name.eq_ignore_ascii_case(name));
        self.names.extend(is_taken.then(|| Name { name: name.into(), peer, depth, is_open: true }));
        is_taken
    }

    /// Returns the index and the DNS name of the next lookup.
    pub(super) fn poll(&mut self) -> Option<(usize, String)> {
        let index = self.started;
        let next = self.names.get(index).filter(|next| next.is_open)?;
        self.started = index.saturating_add(1);
        Some((index, format!("_dnsaddr.{}", next.name)))
    }

    pub(super) fn is_done(&self) -> bool {
        self.names.iter().all(|name| !name.is_open)
    }

    /// Returns the new addresses in an answer, and queues the names in it.
    pub(super) fn handle(
        &mut self,
        index: usize,
        answer: Result<Vec<String>, String>,
    ) -> Result<Vec<Multiaddr>, Cause> {
        let Some(asked) = self.names.get_mut(index).filter(|asked| asked.is_open) else { return Ok(Vec::new()) };
        asked.is_open = false;
        let records = answer.map_err(|why| asked.fails(why))?;
        let useless = asked.fails("its TXT records lead to no further address (check the name and the peer id)");
        let peer = asked.peer;
        let depth = asked.depth.saturating_add(1);
        let mut addrs = Vec::new();
        let mut has_names = false;

        for addr in records.iter().filter_map(|record| parse(record)) {
            let is_wanted = peer.is_none() || addr.peer_id() == peer;
            if let Some(name) = name_of(&addr) {
                has_names |= (is_wanted || addr.peer_id().is_none()) && self.add(name, addr.peer_id().or(peer), depth);
            } else if is_wanted && self.listed.len() < MAX_LISTED && self.listed.insert(addr.clone()) {
                addrs.push(addr);
            }
        }
        if addrs.is_empty() && !has_names { Err(useless) } else { Ok(addrs) }
    }

    /// Gives up the open lookups.
    pub(super) fn expire(&mut self) -> impl Iterator<Item = Cause> {
        self.names.iter_mut().filter(|name| name.is_open).map(|name| {
            name.is_open = false;
            name.fails("the name server did not answer in time")
        })
    }
}

fn parse(record: &str) -> Option<Multiaddr> {
    // The address can end up in a terminal, as part of a cause.
    let is_plain = |text: &&str| text.bytes().all(|byte| byte.is_ascii_graphic());
    record.trim().strip_prefix("dnsaddr=").filter(is_plain)?.parse().ok()
}
