//! Enforces manual bans and bans for misbehaviour.

use alloc::{collections::BTreeSet, vec::Vec};
use core::time::Duration;

use super::bans::Banned;
use crate::{
    Instant, Multiaddr, PeerId,
    connection::codes,
    node::{
        Ban, BanReason, BanSubject, BansFull, Event, Intent, LimitName, Misbehaviour, Node, leading_ip,
        peers::transition::Input,
    },
};

impl Node {
    /// Bans a peer or a network for `length`, or permanently if `None`.
    ///
    /// Closes the affected connections and refuses new ones in both directions. The application gets nothing more from
    /// their peers, not even what has arrived. A peer with addresses outside a banned network is still dialed at those.
    ///
    /// A banned persistent peer is redialed once its ban and any cooldown have ended. After a network's ban ends,
    /// persistent peers in it are redialed when their backoff expires.
    ///
    /// # Errors
    /// The ban list is full of permanent bans. The state is unchanged.
    pub fn ban(&mut self, now: Instant, subject: BanSubject, length: Option<Duration>) -> Result<(), BansFull> {
        self.advance(now);
        let banned = self.bans.ban(self.now, subject, BanReason::Manual, length);
        self.enforce(banned)
    }

    /// Lifts a ban and forgets the subject's offences. Returns false if no ban was in force.
    pub fn unban(&mut self, now: Instant, subject: BanSubject) -> bool {
        self.advance(now);
        // Let an expired ban end the normal way first, so that a persistent peer is redialed.
        self.expire_bans();

        let lifted = self.bans.unban(self.now, subject);
        if let Some(ban) = lifted {
            self.unbanned(ban);
        }
        lifted.is_some()
    }

    /// Replaces [`Config::allow_list`](crate::node::Config::allow_list), and disconnects all other peers as a ban does.
    ///
    /// A persistent peer is redialed when it is allowed again. The list is not stored.
    pub fn set_allow_list(&mut self, now: Instant, peers: impl IntoIterator<Item = PeerId>) {
        self.advance(now);
        let allowed: BTreeSet<PeerId> = peers.into_iter().collect();
        let removed: Vec<PeerId> = self.peers.keys().filter(|peer| !allowed.contains(peer)).copied().collect();
        let added: Vec<PeerId> = allowed.iter().filter(|peer| self.is_banned_id(peer)).copied().collect();
        crate::sync::Arc::make_mut(&mut self.config).allow_list = Some(allowed);
        self.expelled.count_ban();

        for peer in removed {
            self.shut_out(peer);
        }
        for peer in added {
            self.resume(peer);
        }
    }

    /// Iterates over the bans in force.
    pub fn bans(&self) -> impl Iterator<Item = Ban> {
        self.bans.iter(self.now)
    }

    /// Returns the offence that raised a banned peer's score to the threshold. It is stored with the ban.
    ///
    /// `None` if no ban is in force, if it is manual, or if it was stored without a cause.
    pub fn ban_cause(&self, subject: BanSubject) -> Option<Misbehaviour> {
        self.bans.cause(self.now, subject)
    }

    /// Returns a peer's current misbehaviour score; see [`ScoreConfig`](crate::node::ScoreConfig).
    pub fn score(&self, peer: &PeerId) -> u32 {
        self.scores.value(&self.config.score, self.now, peer)
    }

    pub(in crate::node) fn is_graylisted(&self, peer: &PeerId) -> bool {
        self.scores.is_graylisted(&self.config.score, self.now, peer)
    }

    /// Whether a peer is banned, is not on the allow list, or has lost its last connection to the ban of its network.
    pub fn is_banned(&self, peer: &PeerId) -> bool {
        let is_in_banned_network = |ip| self.bans.banned_addr(self.now, ip).is_some();
        self.is_banned_id(peer) || self.expelled.ip_of(peer).is_some_and(is_in_banned_network)
    }

    /// Rises with each ban that begins or ends, and with each new allow list.
    #[inline]
    pub(crate) fn ban_count(&self) -> u64 {
        self.expelled.bans()
    }

    /// Whether a peer is kept out at every address.
    pub(in crate::node) fn is_banned_id(&self, peer: &PeerId) -> bool {
        let is_outside = self.config.allow_list.as_ref().is_some_and(|allowed| !allowed.contains(peer));
        is_outside || self.bans.banned_peer(self.now, *peer).is_some()
    }

    /// Whether an address begins with an IP in a banned network.
    pub fn is_banned_addr(&self, addr: &Multiaddr) -> bool {
        leading_ip(addr).is_some_and(|ip| self.bans.banned_addr(self.now, ip).is_some())
    }

    /// Reports that a peer has violated an application protocol.
    ///
    /// Like misbehaviour that the node detects itself, this adds to the peer's [score](Self::score) and can lead to a
    /// ban.
    pub fn report(&mut self, now: Instant, peer: PeerId, misbehaviour: Misbehaviour) {
        self.advance(now);
        if let Some(banned) = self.misbehaved(peer, misbehaviour) {
            // If permanent bans fill the list, no other peer is banned.
            let _ = self.enforce(banned);
        }
        self.settle_peer(peer);
    }

    /// Penalises an authenticated peer. If that starts a ban, returns it for the caller to [enforce](Self::enforce).
    pub(in crate::node) fn misbehaved(
        &mut self,
        peer: PeerId,
        misbehaviour: Misbehaviour,
    ) -> Option<Result<Banned, BansFull>> {
        self.reports.peer_misbehaved(misbehaviour);
        crate::log!(DEBUG, "peer reported", peer = peer, reason = misbehaviour);

        let must_ban = self.scores.penalise(&self.config.score, self.now, peer, misbehaviour, self.max_remembered);
        if !must_ban {
            return None;
        }
        Some(self.bans.offence(self.now, peer.into(), BanReason::of(misbehaviour)))
    }

    /// Reports a new ban and ends the connections and dials that it forbids.
    pub(in crate::node) fn enforce(&mut self, banned: Result<Banned, BansFull>) -> Result<(), BansFull> {
        if !banned.is_ok_and(|banned| banned.displaced.is_none()) {
            self.limit_reached(LimitName::Bans);
        }
        let banned = banned?;
        self.banned(banned.ban, banned.displaced);
        Ok(())
    }

    pub(in crate::node) fn expire_bans(&mut self) {
        while let Some(ban) = self.bans.expire(self.now) {
            self.unbanned(ban);
        }
    }

    /// Reports the end of a ban and redials the peer if it is persistent.
    fn unbanned(&mut self, ban: Ban) {
        self.expelled.count_ban();
        self.tell(Event::Unbanned { ban });
        if let BanSubject::Peer(peer) = ban.subject {
            self.resume(peer);
        }
    }

    fn shut_out(&mut self, peer: PeerId) {
        if let Some(known) = self.peers.get_mut(&peer) {
            known.intent = Intent::Dormant;
        }
        // `Expel` would also end a cooldown, which applies to both sides and may outlast the ban.
        let _ = self.step(peer, Input::Disconnect);
        self.settle_peer(peer);
    }

    fn banned(&mut self, ban: Ban, displaced: Option<Ban>) {
        if let Some(ban) = displaced {
            self.unbanned(ban);
        }
        crate::log!(
            INFO,
            "ban began",
            subject = ban.subject,
            reason = ban.reason,
            cause = self.ban_cause(ban.subject).map_or("none", Misbehaviour::label),
        );
        self.expelled.count_ban();
        self.tell(Event::Banned { ban });

        match ban.subject {
            BanSubject::Peer(peer) => self.shut_out(peer),
            BanSubject::Prefix(prefix) => {
                let within = self.connections.iter().filter_map(|(id, entry)| {
                    let ip = leading_ip(&entry.endpoints.remote).filter(|ip| prefix.contains(*ip))?;
                    Some((*id, entry.peer, ip))
                });
                for (id, peer, ip) in Vec::from_iter(within) {
                    self.close_connection(id, codes::connection::GATED);
                    if let Some(peer) = peer {
                        // A peer that is also connected from outside the network stays welcome there.
                        if !self.connections.iter().any(|(_, it)| it.peer == Some(peer) && it.counts_as_open()) {
                            self.expelled.insert(peer, ip, self.config.max_connections);
                        }
                        self.settle_peer(peer);
                    }
                }
            }
        }
    }
}
