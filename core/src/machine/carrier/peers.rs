//! Follows the node's peers, and carries out commands.
//!
//! An event only marks its peer. The next round compares the peer's current status with what the machine knows, so
//! events can be late, repeated or lost.

use alloc::vec::Vec;
use core::{mem, time::Duration};

use super::{
    form::{Connected, Context, Form, Input},
    kept::Kept,
    schedule::Deadlines,
};
use crate::{
    Instant, Multiaddr, PeerId, Role,
    collections::{OrdMap, OrdSet},
    connection::{CloseReason, ProtocolStats},
    machine::{Protocol, Status, Wish},
    node::{DialFailure, DialId, Dialed, Event, FailedAttempt},
    time::earlier,
};

/// How often a peer is checked that has several connections or is leaving. Both can end without an event.
const RECHECK: Duration = Duration::from_millis(500);
/// How often a peer is checked whose old connection is still being read. Short, because the new one is unused until then.
const MOVE_RECHECK: Duration = Duration::from_millis(10);

/// An unanswered [`Wish::Connect`].
#[derive(Default)]
struct Dialing {
    /// The last failure.
    attempts: Vec<FailedAttempt>,
    /// The address at which a connection has opened. The dialer opens first, so the peer can still deny it.
    opened: Option<Multiaddr>,
}

/// Between rounds, the tables hold only peers of the node, leaving ones, and those that the machine has named.
#[derive(Default)]
pub(super) struct Peers {
    /// `None` before the first round.
    lost_events: Option<u64>,
    changed: OrdSet<PeerId>,
    /// Connected peers about which the machine may need to be told.
    unannounced: OrdSet<PeerId>,
    identifying: Deadlines<PeerId>,
    rechecks: Deadlines<PeerId>,
    dialing: OrdMap<PeerId, Dialing>,
    /// Peers that are connecting for any reason, until they are connected or absent.
    connecting: OrdSet<PeerId>,
    kept: Kept,
    /// Running [`Wish::Dial`]s.
    addr_dials: OrdMap<DialId, Multiaddr>,
    /// Outcomes for the next round.
    dialed: Vec<Dialed>,
}

impl Peers {
    pub(super) fn handle_event(&mut self, event: &Event) {
        match event {
            Event::DialFailed { peer, attempts, .. } => {
                self.dialing.entry(*peer).and_modify(|known| known.attempts.clone_from(attempts));
                self.handle_change(*peer);
            }
            Event::Opened { peer, role: Role::Dialer, endpoints, .. } => {
                self.dialing.entry(*peer).and_modify(|known| known.opened = Some(endpoints.remote.clone()));
                self.handle_change(*peer);
            }
            Event::Closed { peer: Some(peer), reason, .. }
                if *reason == CloseReason::DeniedByRemote || reason.limit().is_some() =>
            {
                if let Some(known) = self.dialing.get_mut(peer)
                    && let Some(addr) = known.opened.take()
                {
                    known.attempts = [FailedAttempt { addr, why: DialFailure::Closed(reason.clone()) }].into();
                }
                self.handle_change(*peer);
            }
            Event::State { peer, .. }
            | Event::Opened { peer, .. }
            | Event::Closed { peer: Some(peer), .. }
            | Event::PathChanged { peer, .. }
            | Event::StaysRelayed { peer, .. } => {
                self.handle_change(*peer);
            }
            Event::AddrDialed { dial, outcome } => {
                self.dialed.extend(self.addr_dials.remove(dial).map(|_| outcome.clone()))
            }
            Event::Woke => self.kept.end_backoffs(),
            _ => {}
        }
    }

    pub(super) fn handle_change(&mut self, peer: PeerId) {
        self.changed.insert(peer);
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        earlier(self.identifying.next(), earlier(self.rechecks.next(), self.kept.dials.next()))
    }

    /// Tells the machine and its form about all changes.
    pub(super) fn update<M: Protocol>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &mut M,
        form: &mut dyn Form<M>,
    ) {
        let lost = cx.transport.lost_events();
        let has_lost = self.lost_events.replace(lost) != Some(lost);
        if !form.tracks_peers() {
            for peer in mem::take(&mut self.changed) {
                form.handle(cx, machine, Input::Changed(Some(peer)));
            }
            if has_lost {
                form.handle(cx, machine, Input::Changed(None));
            }
            return;
        }

        if has_lost {
            self.changed.extend(cx.transport.peers());
            self.changed.extend(cx.shared.connected.keys().chain(&self.connecting));
            // Their outcomes may be among the lost events.
            self.abandon_addr_dials();
        }

        while let Some(peer) = self.identifying.pop_due(cx.now).or_else(|| self.rechecks.pop_due(cx.now)) {
            self.changed.insert(peer);
        }
        while let Some(peer) = self.changed.pop_first() {
            cx.has_worked = true;
            self.compare(cx, machine, form, peer);
        }

        cx.shared.expects_peer = !self.connecting.is_empty();
        while cx.collect_events(machine)
            && let Some(peer) = self.unannounced.pop_first()
        {
            cx.has_worked = true;
            self.announce(cx, machine, form, peer);
        }

        for outcome in mem::take(&mut self.dialed) {
            cx.has_worked = true;
            machine.handle_dialed(cx.now, &outcome);
        }
    }

    fn abandon_addr_dials(&mut self) {
        let abandoned = mem::take(&mut self.addr_dials).into_values();
        self.dialed.extend(abandoned.map(|addr| Dialed::failure(addr, DialFailure::Other)));
    }

    fn compare<M: Protocol>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &mut M,
        form: &mut dyn Form<M>,
        peer: PeerId,
    ) {
        let status = match cx.transport.status(&peer) {
            Status::Restricted { connection, has_duplicate, .. } if cx.shared.limits.restricted_circuits => {
                Status::Established { connection, has_duplicate }
            }
            status => status,
        };
        match status {
            Status::Established { connection, has_duplicate } => {
                let known = cx.shared.connected.get(&peer).map(|known| known.connection);
                if known != Some(connection) {
                    if form.is_reading(cx, machine, peer) {
                        return self.rechecks.set(peer, cx.after(MOVE_RECHECK));
                    }
                    let is_moving = cx.shared.has_arrived(&peer);
                    self.remove(cx, machine, form, peer);
                    if is_moving {
                        machine.handle_moving(cx.now, &peer);
                    }
                    cx.shared.connected.insert(peer, Connected { connection, revision: None });
                    self.identifying.set(peer, cx.after(cx.shared.limits.identify_timeout));
                    form.handle(cx, machine, Input::Connected(peer, connection));
                    if let Some(left) = known {
                        form.handle(cx, machine, Input::Left(peer, left));
                    }
                }
                if has_duplicate {
                    self.rechecks.set(peer, cx.after(RECHECK));
                }
                self.connecting.remove(&peer);
                self.unannounced.insert(peer);
            }
            _ if form.is_draining(cx, machine, peer) => self.rechecks.set(peer, cx.after(RECHECK)),
            Status::Connecting | Status::Restricted { is_final: false, .. } => {
                self.remove(cx, machine, form, peer);
                self.connecting.insert(peer);
            }
            Status::Absent | Status::Restricted { is_final: true, .. } => {
                self.remove(cx, machine, form, peer);
                form.handle(cx, machine, Input::Absent(peer));
                self.connecting.remove(&peer);
                self.kept.handle_absent(cx.now, peer);
                if let Some(Dialing { mut attempts, opened }) = self.dialing.remove(&peer) {
                    let restricted = opened.filter(|_| status != Status::Absent);
                    attempts.extend(restricted.map(|addr| FailedAttempt { addr, why: DialFailure::OnlyLimitedRelay }));
                    machine.handle_dial_failed(cx.now, &peer, &attempts);
                }
            }
        }
    }

    fn announce<M: Protocol>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &mut M,
        form: &mut dyn Form<M>,
        peer: PeerId,
    ) {
        let Some(known) = cx.shared.connected.get_mut(&peer) else { return };
        let Some(connection_info) = cx.transport.arrival(known.connection) else { return };
        let revision = connection_info.info.as_ref().map_or(0, |info| info.revision());
        if revision == 0
            && self.identifying.is_set(peer)
            && !cx.transport.activity(known.connection).has_identify_failed
        {
            return;
        }
        match (known.revision.replace(revision), &connection_info.info) {
            (None, _) => {
                self.identifying.stop(peer);
                self.dialing.remove(&peer);
                machine.handle_connected(cx.now, &connection_info);
                form.handle(cx, machine, Input::Arrived(peer));
            }
            (Some(told), Some(info)) if told != revision => machine.handle_identified(cx.now, &peer, info),
            _ => {}
        }
    }

    fn remove<M: Protocol>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &mut M,
        form: &mut dyn Form<M>,
        peer: PeerId,
    ) {
        let Some(revision) = cx.shared.connected.get(&peer).map(|known| known.revision) else { return };
        self.unannounced.remove(&peer);
        self.identifying.stop(peer);
        self.rechecks.stop(peer);
        form.handle(cx, machine, Input::Disconnected(peer));
        cx.shared.connected.remove(&peer);
        if revision.is_some() {
            machine.handle_disconnected(cx.now, &peer);
        }
    }

    pub(super) fn run_commands<M: Protocol>(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M) {
        let mut polls = 0;
        while cx.can_poll(&mut polls, "poll_wish")
            && let Some(command) = machine.poll_wish()
        {
            cx.has_worked = true;
            match command {
                Wish::Connect(peer)
                    if cx.shared.has_arrived(&peer)
                        && matches!(cx.transport.status(&peer), Status::Established { .. }) => {}
                Wish::Connect(peer) => {
                    self.dialing.entry(peer).or_default();
                    self.dial(cx, peer);
                }
                Wish::Dial { addr, scope } => match cx.transport.dial_addr(cx.now, &addr, scope) {
                    Ok(dial) => _ = self.addr_dials.insert(dial, addr),
                    Err(why) => self.dialed.push(Dialed::failure(addr, why)),
                },
                Wish::KnownPeers(max) => machine.handle_known_peers(cx.now, &cx.transport.dial_candidates(max)),
                Wish::ReportLoss { peer, messages, cause } => {
                    let messages = messages.try_into().unwrap_or(usize::MAX);
                    super::report_loss(cx.transport, peer, machine.protocols().first(), messages, cause);
                }
                Wish::Keep(peer) => self.kept.keep(cx.now, peer),
                Wish::Release(peer) => self.kept.release(peer),
                Wish::Disconnect(peer) => {
                    self.kept.release(peer);
                    cx.transport.grant(cx.now, &command);
                }
                Wish::SwitchConnection(peer) | Wish::DialSuccessor(peer) => {
                    cx.transport.grant(cx.now, &command);
                    // The peer's state stays the same, so no event follows.
                    self.changed.insert(peer);
                }
                Wish::CloseIdle(peer) => {
                    let known = cx.shared.connected.get(&peer).filter(|_| !self.kept.contains(&peer));
                    let is_unused =
                        |it: &ProtocolStats| it.open_streams == 0 || machine.protocols().contains(&it.protocol);
                    if known
                        .and_then(|it| cx.transport.protocol_stats(it.connection))
                        .is_some_and(|all| all.iter().all(is_unused))
                    {
                        cx.transport.grant(cx.now, &command);
                    }
                }
                Wish::LastHeard(peer) => {
                    let at = cx
                        .shared
                        .connected
                        .get(&peer)
                        .and_then(|known| cx.transport.activity(known.connection).last_received);
                    // On another thread, bytes can arrive after the round has begun.
                    machine.handle_last_heard(cx.now, &peer, at.map(|at| at.min(cx.now)));
                }
                Wish::Learn { .. }
                | Wish::Report(_)
                | Wish::ReportForgery(_)
                | Wish::ReportAs(..)
                | Wish::Reconnect(_)
                | Wish::Pin(..)
                | Wish::Punch(_)
                | Wish::PunchQuic(_)
                | Wish::Withdraw(..)
                | Wish::EndSearch(_)
                | Wish::StayRelayed(_) => cx.transport.grant(cx.now, &command),
            }
        }
        while let Some(peer) = self.kept.dials.pop_due(cx.now) {
            self.dial(cx, peer);
        }
        for peer in mem::take(&mut cx.shared.dials) {
            self.dial(cx, peer);
        }
    }

    fn dial<E>(&mut self, cx: &mut Context<'_, E>, peer: PeerId) {
        cx.has_worked = true;
        cx.transport.grant(cx.now, &Wish::Connect(peer));
        // A dial that cannot begin causes no event.
        self.changed.insert(peer);
    }

    pub(super) fn stop<M: Protocol>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &mut M,
        form: &mut dyn Form<M>,
    ) {
        while let Some(peer) = cx.shared.connected.keys().next().copied() {
            self.remove(cx, machine, form, peer);
        }
        self.abandon_addr_dials();
        for outcome in self.dialed.drain(..) {
            machine.handle_dialed(cx.now, &outcome);
        }
        for (peer, Dialing { attempts, .. }) in mem::take(&mut self.dialing) {
            machine.handle_dial_failed(cx.now, &peer, &attempts);
        }
    }
}
