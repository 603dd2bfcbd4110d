//! The server.

use alloc::vec::Vec;

use bytes::Bytes;
use septa_core::{
    Instant, Multiaddr, PeerId,
    machine::{Inquiry, Reply, Violation},
    node::Scope,
};

use super::{
    Contact, K, Kademlia, Key,
    contact::reaches,
    key::Point,
    wire::{self, Kind, Message},
};

impl Kademlia {
    pub(crate) fn answer(
        &mut self,
        now: Instant,
        from: PeerId,
        id: Inquiry,
        request: &[u8],
    ) -> Result<Reply, Violation> {
        let Message { kind, key, record, providers, is_truncated, .. } = self.decode(&from, request)?;
        self.providers.expire(now, &self.config);
        // A server that was silent for a while gets its place back this way.
        if self.neighbours.contains_key(&from) {
            self.unprobed.insert(from);
        }
        self.has_refused = match kind {
            _ if self.is_draining || is_truncated || self.is_hidden_from(&from) => true,
            Kind::Unknown => true,
            Kind::Ping => false,
            Kind::AddProvider if key.len() > Key::MAX_LEN => true,
            _ => key.is_empty(),
        };
        Ok(match kind {
            _ if self.has_refused => Reply::Never,
            Kind::Ping => Reply::Now(wire::encode_bare(kind, &[])),
            // go-libp2p would take an echo for the response to its next request.
            Kind::AddProvider => {
                // Like go-libp2p, the server resets if it cannot store. That can cost the peer the requests after this
                // one, and for a popular key it would tell nothing, so such a record is dropped silently.
                self.has_refused =
                    !self.store(now, from, key, providers) && self.providers.of(Point::of(key)).count() < K;
                Reply::Never
            }
            // go-libp2p-kad-dht before 0.43.1 crashes on a response that lacks the record, so a refusal is a reset.
            Kind::PutValue => {
                let reply = self.serve_put(now, from, id, key, record);
                self.reply_or_refuse(reply)
            }
            Kind::GetValue => {
                let reply = self.serve_get(now, from, id, key);
                self.reply_or_refuse(reply)
            }
            _ => Reply::Now(self.name_peers(from, kind, key, None)),
        })
    }

    /// Every request about a value has a response, so its stream is reset if there is none.
    pub(super) fn reply_or_refuse(&mut self, reply: Option<Reply>) -> Reply {
        let reply = reply.unwrap_or(Reply::Never);
        self.has_refused = reply == Reply::Never;
        reply
    }

    /// Whether a NAT hides this node from a public peer, which would then pass on a server that no other can dial.
    ///
    /// go-libp2p and Septa add a server to their tables only once it has answered.
    fn is_hidden_from(&self, peer: &PeerId) -> bool {
        let has_relay = |contact: &Contact| contact.addrs.iter().any(Multiaddr::is_circuit);
        // With relays, a connection that has come in can be a punched one.
        let is_reachable = self.open_port.is_some() && !has_relay(&self.local)
            || self.local.addrs.iter().any(|addr| !addr.is_circuit() && reaches(addr, Scope::Global));
        // Peers that are all behind NATs have no servers but each other.
        !is_reachable && self.neighbours.get(peer).is_some_and(|peer| peer.crosses_nat && !has_relay(&peer.contact))
    }

    /// Returns whether the record was stored.
    fn store(&mut self, now: Instant, from: PeerId, key: &[u8], providers: Vec<Contact>) -> bool {
        // Records are unsigned, so a peer can only speak for itself.
        if let Some(provider) = providers.into_iter().find(|provider| provider.id == from)
            && let Some(neighbour) = self.neighbours.get(&from)
        {
            // rust-libp2p sends no address until one is confirmed as external.
            let provider = if provider.addrs.is_empty() { neighbour.contact.clone() } else { provider };
            let group = neighbour.group.filter(|_| self.table.limits_groups);
            let key = Point::of(key);
            let is_connected = |peer: &PeerId| self.neighbours.contains_key(peer);
            self.providers.displace_departed(now, &self.config, key, from, group, is_connected);
            return self.providers.insert(now, &self.config, key, provider, group);
        }
        false
    }

    pub(super) fn name_peers(&mut self, requester: PeerId, kind: Kind, key: &[u8], record: Option<&[u8]>) -> Bytes {
        let point = Point::of(key);
        // A client is in no table. It is found through the servers that it is connected to, or has announced a key to.
        let target = PeerId::from_bytes(key).ok().filter(|_| kind == Kind::FindNode).and_then(|peer| {
            let connected = self.neighbours.get(&peer).map(|neighbour| &neighbour.contact);
            // go-libp2p asks a new server for that server's id, and keeps it out of its table if the response is empty.
            let own = Some(&self.local).filter(|local| local.id == peer);
            [own, connected, self.providers.contact(&peer)].into_iter().flatten().find(|known| !known.addrs.is_empty())
        });
        let mut closer = Vec::from_iter(self.table.closest(point, K + 1));
        if let Some(target) = target.filter(|target| closer.first().is_none_or(|first| first.id != target.id)) {
            closer.insert(0, target);
        }
        closer.retain(|contact| contact.id != requester);
        closer.truncate(K);
        if let Some(record) = record {
            return wire::encode_value(record, &closer, self.scope_of(&requester));
        }

        let mut providers = Vec::new();
        if kind == Kind::GetProviders {
            let own = Key::new(key).is_ok_and(|key| self.own_keys.contains(&key)).then_some(&self.local);
            let is_present = |peer: &PeerId| *peer == self.local.id || self.neighbours.contains_key(peer);
            providers = self.providers.likeliest_first(point, own, is_present, &mut self.rng);
            providers.truncate(K);
        }
        wire::encode(kind, &[], &closer, &providers, self.scope_of(&requester))
    }
}
