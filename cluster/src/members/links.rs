//! The streams to peers that have proved the key, and the messages that are due on them.

use alloc::{collections::BTreeSet, vec::Vec};
use core::{mem, net::IpAddr, time::Duration};

use septa_core::{
    Instant, Multiaddr, PeerId, Role,
    machine::{Arrival, Out, Peer, Wish},
    node::Scope,
};

use super::{
    Change, Members,
    message::{MAX_ADDRS, Message, Need},
    reachability::Reachability,
};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Phase {
    /// The peer's hello has not arrived, or does not describe a current member.
    Unlinked,
    /// The state and the cache use the link.
    Linked,
    /// The connection is being closed. Messages that still arrive are outdated.
    Closing,
}

#[derive(Debug)]
pub(super) struct MemberLink {
    pub(super) id: PeerId,
    pub(super) phase: Phase,
    local_ip: Option<IpAddr>,
    /// The address at which this end has reached the peer.
    pub(super) dialed: Option<Multiaddr>,
    pub(super) addrs: Vec<Multiaddr>,
    /// Whether the peer has announced its addresses.
    pub(super) is_identified: bool,
    /// The scope of the connection. The peer cannot have narrower addresses dialed.
    pub(super) scope: Scope,
    /// The arrival, or the last sign of life while linked.
    pub(super) heard: Instant,
    /// Whether one end has not heard the other lately.
    pub(super) is_suspect: bool,
    /// Number of heartbeats received.
    pub(super) heartbeats: u64,
    /// The runs that the peer hears, but which were not in the view at its last heartbeat.
    pub(super) missing: Vec<u64>,
    /// Whether it carries the state, topics and news of other members. In a full mesh, every link does.
    pub(super) is_neighbour: bool,
    /// What the peer needs it for, and when either end last needed it.
    pub(super) need: Need,
    pub(super) needed_at: Instant,
    /// A digest of the members, and the number of pulses in a row at which both ends had it.
    pub(super) calm: (u64, u8),
    is_hello_due: bool,
    pub(super) is_update_due: bool,
    pub(super) is_heartbeat_due: bool,
    /// The entries of the roster whose records the peer needs.
    pub(super) unsent: BTreeSet<PeerId>,
    pub(super) is_dial_back_due: bool,
    pub(super) asked_to_dial_back: Option<Instant>,
    /// The running dials that the peer has asked for, and their result until it is sent.
    pub(super) dialing_back: Vec<Multiaddr>,
    pub(super) dialed_back: Option<bool>,
}

impl MemberLink {
    fn set_addrs(&mut self, announced: &[Multiaddr]) {
        let others = announced.iter().filter(|addr| Some(*addr) != self.dialed.as_ref());
        let ips = self.dialed.iter().chain(others).filter(|addr| Scope::of(addr).is_some());
        self.addrs = ips.take(MAX_ADDRS).cloned().collect();
    }

    pub(super) fn is_responsive(&self) -> bool {
        self.is_neighbour && !self.is_suspect
    }
}

impl Members {
    pub(crate) fn handle_peer(&mut self, now: Instant, peer: Peer, connection_info: &Arrival) {
        if self.is_displaced {
            // A node keeps one connection for each identity, and the other instance needs it.
            return self.commands.push_back(Wish::Disconnect(connection_info.id));
        }
        let local_ip = connection_info.local.as_ref().and_then(Multiaddr::socket).map(|(_, addr)| addr.ip());
        if self.roster.is_sparse && self.links.values().all(|link| link.local_ip != local_ip) {
            // Until the links to the old address have timed out, their members would pass that one on.
            self.next_revision = Some(self.config.after_heartbeats(now.saturating_add(self.config.loss_timeout), 1));
        }
        let mut link = MemberLink {
            local_ip,
            id: connection_info.id,
            phase: Phase::Unlinked,
            dialed: (connection_info.role == Role::Dialer).then(|| connection_info.remote.clone()),
            addrs: Vec::new(),
            is_identified: connection_info.info.is_some(),
            scope: connection_info.scope(),
            heard: now,
            is_suspect: false,
            heartbeats: 0,
            missing: Vec::new(),
            is_neighbour: false,
            need: Need::Nothing,
            needed_at: now,
            calm: (0, 0),
            is_hello_due: true,
            is_update_due: false,
            is_heartbeat_due: false,
            unsent: BTreeSet::new(),
            is_dial_back_due: false,
            asked_to_dial_back: None,
            dialing_back: Vec::new(),
            dialed_back: None,
        };
        if connection_info.role == Role::Listener {
            self.reachability = Reachability::Confirmed;
        }
        link.set_addrs(connection_info.addrs());
        self.links.insert(peer, link);
    }

    pub(crate) fn handle_identified(&mut self, id: &PeerId, addrs: &[Multiaddr]) {
        for link in self.links.values_mut().filter(|link| link.id == *id) {
            link.is_identified = true;
            link.set_addrs(addrs);
        }
    }

    pub(crate) fn handle_reopened(&mut self, now: Instant, peer: Peer) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        link.is_hello_due = true;
        if link.phase == Phase::Linked {
            self.unlink(now, peer);
            self.link(now, peer);
        }
    }

    pub(crate) fn handle_gone(&mut self, now: Instant, peer: Peer) {
        self.unlink(now, peer);
        self.links.remove(&peer);
        self.writable.remove(&peer);
        self.dial(now);
    }

    /// Notes a sign of life. Returns false if the peer is no linked member.
    pub(crate) fn hear(&mut self, now: Instant, peer: Peer) -> bool {
        let link = self.links.get_mut(&peer).filter(|link| link.phase == Phase::Linked);
        let Some(link) = link else { return false };
        link.heard = link.heard.max(now);
        true
    }

    pub(super) fn link(&mut self, now: Instant, peer: Peer) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let Some(entry) = self.roster.get_mut(&link.id) else { return };
        link.phase = Phase::Linked;
        link.heard = now;
        link.is_suspect = false;
        link.is_heartbeat_due = true;
        entry.link = Some(peer);
        entry.hear(now, self.config.loss_timeout);
        self.writable.insert(peer);

        let id = link.id;
        if self.view.get(&id) != Some(&entry.record.member) {
            self.rebuild_view();
        }
        self.changes.push_back(Change::Linked { peer, id });
        self.review_neighbour(peer);
    }

    pub(super) fn unlink(&mut self, now: Instant, peer: Peer) {
        let Some(link) = self.links.get_mut(&peer).filter(|link| link.phase == Phase::Linked) else { return };
        link.phase = Phase::Unlinked;
        link.is_heartbeat_due = false;
        if let Some(entry) = self.roster.get_mut(&link.id) {
            entry.hear(link.heard, self.config.loss_timeout);
            entry.link = None;
            entry.set_addrs(&link.addrs, link.scope);
            entry.await_link(now, &self.local, &self.config);
        }

        self.review_neighbour(peer);
        self.changes.push_back(Change::Unlinked(peer));
    }

    /// Ends the peer's connection with `command`.
    pub(super) fn close(&mut self, now: Instant, peer: Peer, command: fn(PeerId) -> Wish) {
        self.unlink(now, peer);
        if let Some(link) = self.links.get_mut(&peer) {
            link.phase = Phase::Closing;
            link.heard = now;
            self.commands.push_back(command(link.id));
        }
    }

    pub(super) fn peers(&self) -> Vec<Peer> {
        self.links.keys().copied().collect()
    }

    pub(crate) fn poll_peer(&mut self) -> Option<Peer> {
        self.writable.pop_first()
    }

    /// Writes one message. Returns false if none is due.
    pub(crate) fn poll_message(&mut self, now: Instant, peer: Peer, out: &mut Out) -> bool {
        let Some(message) = self.next_message(now, peer) else { return false };
        message.write(&mut self.writer);
        out.write(self.writer.as_bytes());
        true
    }

    fn next_message(&mut self, now: Instant, peer: Peer) -> Option<Message> {
        let link = self.links.get_mut(&peer).filter(|link| link.phase != Phase::Closing)?;
        let is_update_due = mem::take(&mut link.is_update_due);
        if mem::take(&mut link.is_hello_due) {
            Some(Message::Hello(self.local.clone()))
        } else if is_update_due {
            Some(Message::Update { record: self.local.clone(), silence: Duration::ZERO, addrs: Vec::new() })
        } else if mem::take(&mut link.is_heartbeat_due) {
            if self.roster.is_sparse && link.phase == Phase::Linked {
                return self.pulse(now, peer).map(Message::Pulse);
            }
            let mut heard_list = Vec::with_capacity(self.view.members().len());
            heard_list.extend(self.roster.members().map(|entry| entry.last_heard(now)));
            Some(Message::Heartbeat(heard_list))
        } else if mem::take(&mut link.is_dial_back_due) {
            Some(Message::DialBack)
        } else if let Some(is_reached) = link.dialed_back.take() {
            Some(Message::DialedBack { is_reached })
        } else {
            let entry = core::iter::from_fn(|| link.unsent.pop_first()).find_map(|id| self.roster.get(&id))?;
            let addrs = entry.link.and_then(|peer| self.links.get(&peer)).map(|link| link.addrs.clone());
            let record = entry.record.clone();
            let addrs = addrs.unwrap_or_else(|| entry.addrs.clone());
            let silence =
                if self.roster.is_sparse { entry.age(now, self.config.loss_timeout) } else { entry.silence(now) };
            Some(Message::Update { record, silence, addrs })
        }
    }
}
