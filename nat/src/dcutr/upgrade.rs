//! The tries to replace one circuit with a direct connection.
//!
//! | end | states of one try |
//! |---|---|
//! | listener of the circuit | idle, asking, pausing, punching |
//! | dialer of the circuit | idle, reading, answering, awaiting SYNC, queued, punching |
//!
//! Every state has a deadline. A failed try returns to idle; after the last one, the upgrade is given up. The dialer
//! of the circuit gives up when no try comes, but still takes part in a late one.
//!
//! An outage can be the cause, so a circuit that carries data then gets *retries*: one more try of the listener, and a
//! plain dial by each end. A restricted circuit gets none, since its relay soon cuts it and the next one starts anew.

use alloc::vec::Vec;
use core::time::Duration;

use septa_core::{
    Instant, PeerId, Role,
    machine::{Failure, Step, Violation, Wish},
    multiaddr::Transport,
    node::{Circuit, MAX_PUNCH_ADDRS, Punch, Scope},
};

use super::{
    MAX_TRIES,
    retries::Retries,
    wire::{self, Message},
};
use crate::{
    addresses::Addresses,
    context::Context,
    public::allows,
    socket::Socket,
    streams::{Key, Kind},
};

/// How long a try can wait: for the peer, for a place, or for the relay's observation.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Time for the messages of one try.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The addresses are dialed for this many round trips of the circuit. A punch that works takes about one.
const WINDOW_RTTS: u32 = 4;
/// Bounds of that time. The upper one also bounds how long a peer that answers late keeps its place.
const WINDOW: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(5));

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Idle,
    /// The own CONNECT was sent at this time.
    Asking(Key, Instant),
    Pausing,
    Reading(Key),
    /// The node must expect the peer's socket before the peer has the answer, so that waits for the next timeout.
    Answering(Key),
    /// The own CONNECT was sent at this time.
    AwaitingSync(Key, Instant),
    /// The dials wait for a place. The messages do not, because the peer times its own dials by them.
    Queued,
    Punching,
}

#[derive(Debug)]
pub(super) struct Upgrade {
    peer: PeerId,
    role: Role,
    circuit: Circuit,
    state: State,
    pub(super) deadline: Instant,
    tries: u8,
    window: Duration,
    /// The addresses of the current try.
    addrs: Vec<Socket>,
    /// Whether the node dials them. That goes on until the CONNECT of the peer's next try has arrived.
    is_dialing: bool,
    /// Every address that the peer has made this node dial on this circuit, at most [`MAX_PUNCH_ADDRS`].
    named: Vec<Socket>,
    has_dialed_plainly: bool,
    /// Whether the peer has refused the protocol in the first try.
    was_unsupported: bool,
    is_given_up: bool,
    retries: Retries,
}

impl Upgrade {
    pub(super) fn new(cx: &Context, peer: PeerId, role: Role, circuit: Circuit) -> Self {
        Self {
            peer,
            role,
            circuit,
            state: State::Idle,
            deadline: cx.after(TIMEOUT),
            tries: 0,
            window: WINDOW.0,
            addrs: Vec::new(),
            is_dialing: false,
            named: Vec::new(),
            has_dialed_plainly: false,
            was_unsupported: false,
            is_given_up: false,
            retries: Retries::new(cx.now),
        }
    }

    pub(super) fn is_running(&self) -> bool {
        self.state != State::Idle
    }

    /// Whether it dials, or has been promised that it can.
    pub(super) fn has_place(&self) -> bool {
        self.is_dialing || matches!(self.state, State::Asking(..) | State::Pausing)
    }

    pub(super) fn stream(&self) -> Option<Key> {
        match self.state {
            State::Asking(key, _) | State::Reading(key) | State::Answering(key) | State::AwaitingSync(key, _) => {
                Some(key)
            }
            State::Idle | State::Pausing | State::Queued | State::Punching => None,
        }
    }

    fn enter(&mut self, cx: &Context, state: State, time: Duration) {
        self.state = state;
        self.deadline = cx.after(time);
    }

    /// Does what an idle or queued upgrade can do. True if it has taken a place.
    pub(super) fn advance(&mut self, cx: &mut Context, own: &Addresses, has_room: bool) -> bool {
        if self.state == State::Queued && has_room {
            self.punch(cx, own);
            return true;
        }
        if self.state != State::Idle {
            return false;
        }

        let punches = cx.peers.get(&self.peer).and_then(|link| Some(link.claims.as_ref()?.punches));
        // go-libp2p serves the protocol only up to 5 s after its relay has observed it, and then says so in identify.
        if punches == Some(true) && core::mem::take(&mut self.was_unsupported) {
            self.tries = 1;
            self.is_given_up = false;
            self.deadline = cx.after(TIMEOUT);
        }

        // During a hole punch, the peer takes any TCP connection from this node for the punched one. So if the peer
        // supports DCUtR, an ordinary dial of its public addresses waits until the first try is over.
        if punches.is_some_and(|punches| !punches || self.tries > 0 || self.is_given_up) && has_room {
            self.dial_plainly(cx, own);
        }
        // Streams wait for a punch, so they should learn early that none will come.
        if punches == Some(false)
            && self.role == Role::Dialer
            && !self.has_dialed_plainly
            && !self.circuit.is_restricted
        {
            self.give_up(cx);
        }
        if self.role == Role::Dialer || self.is_given_up || self.tries >= MAX_TRIES || !has_room {
            return false;
        }

        self.begin_try(cx, own, self.tries.saturating_add(1))
    }

    /// When the next retry is due.
    pub(super) fn retry_due(&self) -> Option<Instant> {
        self.retries.due().filter(|_| self.is_given_up && !self.is_running())
    }

    /// Begins a retry. Its plain dial follows once the upgrade is idle.
    pub(super) fn retry(&mut self, cx: &mut Context, own: &Addresses) {
        self.retries.schedule(cx.now);
        self.has_dialed_plainly = false;

        let claims = cx.peers.get(&self.peer).and_then(|link| link.claims.as_ref());
        let can_punch = self.retries.can_punch() && claims.is_none_or(|claims| claims.punches);
        if self.role == Role::Listener && can_punch && self.begin_try(cx, own, MAX_TRIES) {
            self.retries.count_punch();
        }
    }

    /// Sends the listener's CONNECT. False if the node has no address to name.
    fn begin_try(&mut self, cx: &mut Context, own: &Addresses, number: u8) -> bool {
        let (_, addrs) = self.own_addrs(cx, own, number);
        if addrs.is_empty() {
            return false;
        }
        self.tries = number;
        let key = cx.streams.ask(self.peer, Kind::Punch, EXCHANGE_TIMEOUT, wire::encode_connect(addrs));
        self.enter(cx, State::Asking(key, cx.now), EXCHANGE_TIMEOUT);
        true
    }

    /// Dials the public addresses that the peer announces, once and in each retry. A peer that has one needs no punch.
    fn dial_plainly(&mut self, cx: &mut Context, own: &Addresses) {
        let claims = cx.peers.get(&self.peer).and_then(|link| link.claims.as_ref());
        let Some(public) = claims.map(|claims| claims.public.clone()).filter(|public| !public.is_empty()) else {
            return;
        };
        if !core::mem::replace(&mut self.has_dialed_plainly, true) {
            let addrs = self.admit(own, public).into_iter().map(Socket::to_multiaddr);
            let addrs = addrs.filter_map(|addr| addr.with_peer(self.peer).ok());
            cx.commands.extend(addrs.map(|addr| Wish::Dial { addr, scope: Scope::Global }));
        }
    }

    /// Takes a stream that the peer has opened. False if it must be refused.
    pub(super) fn accept(&mut self, cx: &Context, key: Key, has_room_for_retry: bool) -> bool {
        // The peer's window can end before this one.
        if self.role != Role::Dialer || self.stream().is_some() {
            return false;
        }

        if self.tries < MAX_TRIES {
            self.tries = self.tries.saturating_add(1);
        } else if has_room_for_retry && self.retry_due().is_some() && self.retries.can_accept(cx.now) {
            self.retries.count_punch();
        } else {
            return false;
        }
        self.retries.handle_accepted(cx.now);
        self.enter(cx, State::Reading(key), EXCHANGE_TIMEOUT);
        true
    }

    pub(super) fn handle_message(
        &mut self,
        cx: &mut Context,
        own: &Addresses,
        message: &[u8],
    ) -> Result<(), Violation> {
        match (self.state, wire::decode(message, |transport| own.has(transport))?) {
            (State::Asking(key, sent), Some(addrs)) => {
                self.addrs = self.admit(own, addrs);
                let rtt = self.measure(cx, sent);
                cx.streams.answer(key, Message::Sync.encode());
                self.enter(cx, State::Pausing, rtt.checked_div(2).unwrap_or_default());
            }
            (State::Reading(key), Some(addrs)) => {
                self.addrs = self.admit(own, addrs);
                self.request_punch(cx, own, Duration::ZERO);
                self.enter(cx, State::Answering(key), Duration::ZERO);
            }
            (State::AwaitingSync(key, sent), None) => {
                self.measure(cx, sent);
                cx.streams.then(key, [Step::Close]);
                self.enter(cx, State::Queued, TIMEOUT);
            }
            _ => return Err(Violation),
        }
        Ok(())
    }

    pub(super) fn handle_failure(&mut self, cx: &mut Context, own: &Addresses, failure: Failure) {
        self.was_unsupported = failure == Failure::Unsupported && self.tries == 1;
        if let Failure::Unsupported | Failure::Violation | Failure::TimedOut = failure {
            self.tries = MAX_TRIES;
        }
        if failure == Failure::Violation {
            self.retries.forbid_punches();
        }
        self.end_try(cx, own);
    }

    pub(super) fn handle_timeout(&mut self, cx: &mut Context, own: &Addresses) {
        match self.state {
            State::Idle => self.give_up(cx),
            State::Pausing => self.punch(cx, own),
            State::Queued | State::Punching => self.end_try(cx, own),
            State::Answering(key) => {
                let (_, addrs) = self.own_addrs(cx, own, self.tries);
                cx.streams.then(key, [Step::Send(wire::encode_connect(addrs)), Step::Receive]);
                self.enter(cx, State::AwaitingSync(key, cx.now), EXCHANGE_TIMEOUT);
            }
            State::Asking(key, _) | State::Reading(key) | State::AwaitingSync(key, _) => {
                cx.streams.reset(key);
                self.handle_failure(cx, own, Failure::TimedOut);
            }
        }
    }

    /// Returns the round trip that began at `sent`, and sets the window by it.
    fn measure(&mut self, cx: &Context, sent: Instant) -> Duration {
        let rtt = cx.now.saturating_duration_since(sent);
        self.window = rtt.saturating_mul(WINDOW_RTTS).clamp(WINDOW.0, WINDOW.1);
        rtt
    }

    /// Returns those of the peer's addresses that can be dialed. Stops it from aiming this node's packets at others.
    fn admit(&mut self, own: &Addresses, mut addrs: Vec<Socket>) -> Vec<Socket> {
        let mut admitted = Vec::new();
        addrs.retain(|addr| allows(self.circuit.scope, addr.addr) && own.has(addr.transport) && !own.is_own(*addr));
        for addr in addrs {
            if !self.named.contains(&addr) && self.named.len() < MAX_PUNCH_ADDRS {
                self.named.push(addr);
            }
            if self.named.contains(&addr) && !admitted.contains(&addr) {
                admitted.push(addr);
            }
        }
        admitted
    }

    /// The local port and the addresses for the try with this number, from 1.
    fn own_addrs(&self, cx: &Context, own: &Addresses, number: u8) -> (u16, Vec<Socket>) {
        let Some(relay) = cx.direct(&self.circuit.relay) else { return (own.shared_port(), Vec::new()) };
        // A peer that has chosen this node can dial its private addresses, even if this end must not dial the peer's.
        let scope = if relay.is_private() { self.circuit.scope.min(Scope::Network) } else { self.circuit.scope };
        own.for_punch(relay, scope, number == 1)
    }

    fn request_punch(&mut self, cx: &mut Context, own: &Addresses, window: Duration) {
        self.is_dialing = !window.is_zero();
        let (port, _) = self.own_addrs(cx, own, self.tries);
        let [tcp, quic] = [Transport::Tcp, Transport::Quic].map(|transport| {
            let addrs = self.addrs.iter().filter_map(|addr| addr.only(transport)).collect();
            Punch { peer: self.peer, addrs, role: self.role, port, window }
        });
        cx.commands.push_back(Wish::Punch(tcp));
        cx.commands.extend((!quic.addrs.is_empty()).then_some(Wish::PunchQuic(quic)));
    }

    fn punch(&mut self, cx: &mut Context, own: &Addresses) {
        self.request_punch(cx, own, self.window);
        self.enter(cx, State::Punching, self.window);
    }

    fn end_try(&mut self, cx: &mut Context, own: &Addresses) {
        self.is_dialing = false;
        if let Some(relay) = cx.peers.get_mut(&self.circuit.relay) {
            relay.has_spoiled_punch = relay.claims.as_ref().is_some_and(|claims| claims.is_observation_stale);
        }

        // Behind a symmetric NAT, only a port that is open anyway can be reached, and timing does not matter for that.
        let is_last = self.tries >= MAX_TRIES || (self.role == Role::Listener && own.is_symmetric());
        self.enter(cx, State::Idle, if self.role == Role::Listener { TIMEOUT } else { self.window });
        if is_last {
            self.tries = MAX_TRIES;
            let claims = cx.peers.get(&self.peer).and_then(|link| link.claims.as_ref());
            // A plain dial may still be to come, and needs its time.
            let may_be_dialable = !self.has_dialed_plainly && claims.is_none_or(|claims| !claims.public.is_empty());
            self.deadline = if may_be_dialable { cx.after(self.window) } else { cx.now };
        }
    }

    fn give_up(&mut self, cx: &mut Context) {
        self.deadline = Instant::NEVER;
        if !core::mem::replace(&mut self.is_given_up, true) {
            cx.commands.push_back(Wish::StayRelayed(self.peer));
            if !self.circuit.is_restricted {
                self.retries.schedule(cx.now);
            }
        }
    }
}
