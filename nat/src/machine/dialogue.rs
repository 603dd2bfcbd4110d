//! Passes the carrier's calls to the parts.

use core::time::Duration;

use bytes::Bytes;
use septa_core::{
    Instant, PeerId, ProtocolId, Role,
    connection::Tracking,
    machine::{
        Arrival, Dialogue, DialogueId, Failure, InboundLimits, Limits, Opening, Protocol, Step, Violation, Wish,
    },
    metrics::Metrics,
    node::{Dialed, Path, Rate},
    protocol::identify::RemoteInfo,
};

use super::Nat;
use crate::{
    autonat::{self, DIAL_BACK, DIAL_REQUEST},
    context::PeerLink,
    dcutr::DCUTR,
    event::Event,
    relay::{self, HOP, STOP},
    streams::{End, Key, Kind},
};

/// How long the reachability waits for a new peer to identify itself.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(2);
/// Room for the dialogues of the client: requests for circuits, reservations, tests and punches.
const CLIENT_DIALOGUES: usize = 256;

impl Nat {
    fn handle_link(&mut self, peer: PeerId, is_new: bool) {
        let cx = &self.cx;
        if let Some(link) = cx.peers.get(&peer) {
            self.addresses.handle_link(cx, peer, link);
        }
        self.reservations.handle_link(cx, peer, is_new, self.addresses.needs_relays());
        self.tests.handle_link(cx, peer);
    }

    fn end(&mut self, key: Key, kind: Kind, peer: PeerId, end: End) {
        let cx = &mut self.cx;
        let own = &mut self.addresses;
        let mut is_wanted = true;

        match (kind, &mut self.servers) {
            (Kind::Reserve, _) => self.reservations.handle_ended(cx, key, end),
            (Kind::Connect | Kind::Accept, _) => is_wanted = self.circuits.handle_ended(cx, key, end),
            (Kind::Punch, _) => self.punches.handle_ended(cx, own, (key, peer), end),
            (Kind::Test, _) => self.tests.end(cx, own, key, false),
            (Kind::ServeHop, Some(servers)) => servers.relay.handle_hop_ended(cx, key, end),
            (Kind::ServeStop, Some(servers)) => is_wanted = servers.relay.handle_stop_ended(cx, key, end),
            (Kind::ServeTest | Kind::ServeTestV1, Some(servers)) => servers.autonat.handle_ended(key),
            _ => {}
        }

        if let (End::HandedOver(id), false) = (end, is_wanted) {
            cx.events.push_back(Event::Discard(id));
        }
    }
}

impl Dialogue for Nat {
    fn poll_open(&mut self, _: Instant, id: DialogueId) -> Option<Opening> {
        self.cx.streams.poll_open(id)
    }

    fn proposals(&self, id: DialogueId) -> &[ProtocolId] {
        match self.cx.streams.kind(id) {
            Some(Kind::ServeStop) => const { &[STOP] },
            Some(Kind::Punch) => const { &[DCUTR] },
            Some(Kind::Test) => const { &[DIAL_REQUEST] },
            _ => const { &[HOP] },
        }
    }

    fn handle_inbound(&mut self, now: Instant, id: DialogueId, from: &PeerId, protocol: &ProtocolId) {
        self.advance(now);
        let kinds = [
            (STOP, Kind::Accept),
            (HOP, Kind::ServeHop),
            (DIAL_BACK, Kind::DialedBack),
            (DIAL_REQUEST, Kind::ServeTest),
            (autonat::v1::PROTOCOL, Kind::ServeTestV1),
        ];
        let kind = kinds.into_iter().find(|(served, _)| served == protocol).map_or(Kind::Punch, |(_, kind)| kind);
        let key = self.cx.streams.accept(*from, kind, id);
        if kind == Kind::Punch {
            self.punches.handle_inbound(&mut self.cx, key, from);
        }
    }

    fn poll_step(&mut self, _: Instant, id: DialogueId) -> Step {
        self.cx.streams.poll_step(id)
    }

    fn handle_message(&mut self, now: Instant, id: DialogueId, message: Bytes) -> Result<(), Violation> {
        self.advance(now);
        let cx = &mut self.cx;
        let own = &mut self.addresses;
        let message = &*message;
        let Some((key, kind, peer)) = cx.streams.received(id) else { return Ok(()) };

        match (kind, &mut self.servers) {
            (Kind::Reserve, _) => self.reservations.handle_message(cx, key, message)?,
            (Kind::Connect, _) => self.circuits.handle_answer(cx, &self.reservations, (key, peer), message)?,
            (Kind::Accept, _) => self.circuits.handle_offer(cx, &self.reservations, (key, peer), message),
            (Kind::Punch, _) => self.punches.handle_message(cx, own, (key, peer), message)?,
            (Kind::Test, _) => self.tests.handle_message(cx, own, key, message)?,
            (Kind::DialedBack, _) => self.tests.handle_dial_back(cx, own, (key, peer), message)?,
            (Kind::ServeHop, Some(servers)) => servers.relay.handle_request(cx, own, (key, peer), message),
            (Kind::ServeStop, Some(_)) => relay::server::Server::handle_answer(cx, (key, peer), message)?,
            (Kind::ServeTest, Some(servers)) => servers.autonat.handle_message(cx, own, (key, peer), message)?,
            (Kind::ServeTestV1, Some(servers)) => servers.autonat.handle_v1(cx, own, (key, peer), message)?,
            (_, None) => cx.streams.reset(key),
        }
        Ok(())
    }

    fn poll_dialogue(&mut self) -> Option<DialogueId> {
        self.cx.streams.poll_ready()
    }

    fn handle_ended(&mut self, now: Instant, id: DialogueId, outcome: Result<(), Failure>) {
        self.advance(now);
        if let Some((key, kind, peer, end)) = self.cx.streams.end(id, outcome) {
            self.end(key, kind, peer, end);
        }
    }
}

impl Protocol for Nat {
    type Event = Event;

    fn protocols(&self) -> &[ProtocolId] {
        const { &[HOP, STOP, DCUTR, DIAL_REQUEST] }
    }

    fn is_best_effort(&self) -> bool {
        true
    }

    fn tracking(&self) -> Tracking {
        Tracking::Untracked
    }

    fn served(&self) -> &[ProtocolId] {
        &self.served
    }

    fn limits(&self) -> Limits {
        let defaults = Limits::default();
        Limits {
            max_message_len: autonat::wire::MAX_LEN,
            max_answer_len: autonat::wire::MAX_LEN,
            max_outbound: CLIENT_DIALOGUES.saturating_add(self.max_circuits),
            max_inbound: defaults.max_inbound.saturating_add(self.max_circuits),
            // A target's stream waits among the events until the source's follows.
            max_events: defaults.max_events.saturating_add(self.max_circuits),
            // The dial-back of go-libp2p has no identify, and a punch need not wait for it.
            identify_timeout: Duration::ZERO,
            restricted_circuits: true,
            ..defaults
        }
    }

    /// A relay asks on behalf of strangers, who must not be able to get it banned here.
    fn inbound_limits(&self) -> InboundLimits {
        let limits = InboundLimits::default().per_peer(Rate::per_second(200)).total(Rate::per_second(10_000));
        limits.waits(true).reports(!self.served.contains(&STOP))
    }

    fn collect_metrics(&self, now: Instant, metrics: &mut Metrics) {
        if let Some(servers) = &self.servers {
            servers.relay.collect_metrics(now, metrics);
        }
        if self.served.contains(&STOP) {
            let help = "Addresses at which peers reach this node through its relays.";
            metrics.add("septa_relayed_addresses", help, &[], self.relay_addrs().len());
        }
    }

    fn handle_connected(&mut self, now: Instant, connection_info: &Arrival) {
        self.advance(now);
        let peer = connection_info.id;
        if (connection_info.role, connection_info.path) == (Role::Dialer, Path::Direct) && !self.addresses.is_observed()
        {
            self.observation_due.get_or_insert(self.cx.after(IDENTIFY_TIMEOUT));
        }

        self.cx.peers.insert(peer, PeerLink::new(connection_info));
        self.handle_link(peer, true);
        self.circuits.handle_connected(&peer);
        self.punches.handle_connected(&mut self.cx, peer);
        if let Some(servers) = &mut self.servers {
            servers.relay.handle_connected(&self.cx, &peer);
        }
    }

    fn handle_identified(&mut self, now: Instant, peer: &PeerId, info: &RemoteInfo) {
        self.advance(now);
        self.cx.peers.entry(*peer).and_modify(|link| link.identified(info));
        self.handle_link(*peer, false);
    }

    fn handle_disconnected(&mut self, now: Instant, peer: &PeerId) {
        self.advance(now);
        if let Some(link) = self.cx.peers.remove(peer) {
            self.circuits.handle_disconnected(*peer, &link);
        }
        self.addresses.handle_disconnected(&self.cx, peer);
        self.reservations.handle_disconnected(&mut self.cx, peer);
        self.tests.handle_link(&self.cx, *peer);
        self.punches.handle_disconnected(&mut self.cx, peer);
        if let Some(servers) = &mut self.servers {
            servers.relay.handle_disconnected(&self.cx, peer);
        }

        while let Some((key, kind)) = self.cx.streams.take_unopened(peer) {
            self.end(key, kind, *peer, End::Failed(Failure::Disconnected));
        }
    }

    fn handle_dialed(&mut self, now: Instant, outcome: &Dialed) {
        self.advance(now);
        self.reservations.handle_dialed(&mut self.cx, outcome);
        self.circuits.handle_dialed(&mut self.cx, outcome);
    }

    fn handle_draining(&mut self, _: Instant) {
        self.reservations.drain();
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        self.cx.commands.pop_front()
    }

    fn poll_event(&mut self) -> Option<Event> {
        if let Some(event) = self.cx.events.pop_front().or_else(|| self.reservations.poll_event()) {
            return Some(event);
        }
        core::mem::take(&mut self.has_news).then(|| self.announced.clone().map(Event::Announce))?
    }

    fn poll_timeout(&self) -> Option<Instant> {
        if self.is_dirty {
            return Some(self.cx.now);
        }
        let of_servers =
            self.servers.iter().flat_map(|servers| [servers.relay.poll_timeout(), servers.autonat.poll_timeout()]);
        let of_relays = [self.reservations.poll_timeout(), self.circuits.poll_timeout(), self.punches.poll_timeout()];
        let of_addresses = [self.addresses.poll_timeout(), self.tests.poll_timeout(), self.observation_due];
        of_servers.chain(of_relays).chain(of_addresses).flatten().min()
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.advance(now);
        let cx = &mut self.cx;
        let own = &mut self.addresses;
        own.handle_timeout(cx);
        self.observation_due.take_if(|due| *due <= cx.now);
        self.reservations.add_skipped(cx, own);
        self.reservations.handle_timeout(cx);
        self.reservations.redial_misobserved(cx, own, &self.circuits);
        self.circuits.handle_timeout(cx);
        self.tests.advance(cx, own);
        self.punches.handle_timeout(cx, own);
        self.punches.advance(cx, own);

        if let Some(servers) = &mut self.servers {
            servers.relay.handle_timeout(cx.now);
            servers.autonat.handle_timeout(cx);
        }

        let announcement = Some(own.announcement(self.reservations.circuits()));
        self.has_news |= self.announced != announcement;
        self.announced = announcement;
        self.is_dirty = false;
        self.update_pins();
    }
}
