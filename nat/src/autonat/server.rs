//! Tests addresses for other peers.
//!
//! | state of a request | next state | when |
//! |---|---|---|
//! | reading | dialing, or paying if the IP is not the client's | the request has arrived |
//! | paying | pausing | the bytes have arrived |
//! | pausing | dialing | a random time has passed, so that many servers do not hit a victim at once |
//! | dialing | gone | the driver has reported the outcome |

use alloc::{
    collections::{BTreeMap, VecDeque},
    vec::Vec,
};
use core::time::Duration;

use bytes::Bytes;
use septa_core::{
    Instant, PeerId,
    machine::{Step, Violation},
    node::Scope,
    varint,
};

use super::{
    MAX_DIAL_DATA, MAX_REQUESTS_PER_MINUTE, MAX_REQUESTS_PER_PEER, MAX_RUNNING, v1,
    wire::{self, Message},
};
use crate::{
    addresses::Addresses,
    context::Context,
    event::{DialBack, DialBackId, DialBackOutcome, Event},
    public::allows,
    socket::Socket,
    streams::Key,
};

const MINUTE: Duration = Duration::from_secs(60);
const MAX_PAUSE: Duration = Duration::from_secs(3);
/// The least payment. It exceeds the bytes of a handshake, so that the server amplifies nothing.
const MIN_DIAL_DATA: u64 = 30_000;
/// The least length of each part of a payment except the last. Stops a client from paying byte by byte.
const MIN_DATA_LEN: u64 = 100;

#[derive(Clone, Copy, Debug)]
struct Request {
    peer: PeerId,
    index: u64,
    addr: Socket,
    /// `None` in AutoNAT v1, where a connection is proof enough.
    nonce: Option<u64>,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Paying { left: u64 },
    Pausing { until: Instant },
    Dialing,
}

#[derive(Default, Debug)]
pub(crate) struct Server {
    /// Bounded by the rate of requests.
    requests: BTreeMap<Key, Request>,
    /// The requests of the last minute, and whether each was for another IP than the client's.
    taken: VecDeque<(Instant, PeerId, bool)>,
}

impl Server {
    pub(crate) fn handle_message(
        &mut self,
        cx: &mut Context,
        own: &Addresses,
        (key, peer): (Key, PeerId),
        message: &[u8],
    ) -> Result<(), Violation> {
        let (message, addrs) = Message::decode_with_addrs(message)?;
        match (message, self.requests.get_mut(&key)) {
            (Message::Request { nonce, .. }, None) => {
                if let Err(status) = self.take(cx, own, (key, peer), &addrs, Some(nonce)) {
                    cx.streams.answer(key, Message::Response { status, index: 0, dial_status: 0 }.encode());
                }
            }
            (Message::Data(len), Some(Request { state, .. })) => match (*state, len as u64) {
                (State::Paying { left }, len) if len >= left => {
                    let pause = cx.jitter(MAX_PAUSE);
                    *state = State::Pausing { until: cx.after(pause) };
                }
                (State::Paying { left }, len @ MIN_DATA_LEN..) => {
                    *state = State::Paying { left: left.saturating_sub(len) };
                    cx.streams.then(key, [Step::Receive]);
                }
                _ => return Err(Violation),
            },
            _ => return Err(Violation),
        }
        Ok(())
    }

    pub(crate) fn handle_v1(
        &mut self,
        cx: &mut Context,
        own: &Addresses,
        (key, peer): (Key, PeerId),
        message: &[u8],
    ) -> Result<(), Violation> {
        let observed = cx.direct(&peer).and_then(|link| link.remote);
        let addr = observed.map(|observed| v1::choose(message, observed.addr).map(Socket::tcp)).transpose()?;
        if self.take(cx, own, (key, peer), &[addr], None).is_err() {
            cx.streams.answer(key, v1::response(v1::DIAL_REFUSED, None));
        }
        Ok(())
    }

    fn take(
        &mut self,
        cx: &mut Context,
        own: &Addresses,
        (key, peer): (Key, PeerId),
        addrs: &[Option<Socket>],
        nonce: Option<u64>,
    ) -> Result<(), u64> {
        let client = cx.direct(&peer).and_then(|link| link.remote).ok_or(wire::REQUEST_REJECTED)?.ip();
        // A dial of the server's own IP would pass its firewall.
        let is_allowed = |addr: &Socket| {
            own.has(addr.transport)
                && allows(Scope::Global, addr.addr)
                && (addr.ip() == client || !own.is_own_ip(addr.ip()))
        };
        let chosen = (0..).zip(addrs).find_map(|(index, addr)| Some((index, addr.filter(is_allowed)?)));
        let (index, addr) = chosen.ok_or(wire::DIAL_REFUSED)?;
        let is_foreign = addr.ip() != client;

        self.taken.retain(|(at, ..)| cx.now < at.saturating_add(MINUTE));
        let is_over = self.taken.len() >= MAX_REQUESTS_PER_MINUTE
            || self.taken.iter().filter(|(_, other, _)| *other == peer).count() >= MAX_REQUESTS_PER_PEER
            || self.taken.iter().filter(|(.., was_foreign)| is_foreign && *was_foreign).count()
                >= MAX_REQUESTS_PER_PEER
            || self.requests.values().filter(|request| request.peer == peer).count() >= MAX_RUNNING;
        if is_over {
            return Err(wire::REQUEST_REJECTED);
        }
        self.taken.push_back((cx.now, peer, is_foreign));

        let mut state = State::Pausing { until: cx.now };
        if is_foreign {
            let extra = cx.rng.next_u64().checked_rem(MAX_DIAL_DATA.saturating_sub(MIN_DIAL_DATA)).unwrap_or(0);
            let bytes = MIN_DIAL_DATA.saturating_add(extra);
            cx.streams.then(key, [Step::Send(Message::DataRequest { index, bytes }.encode()), Step::Receive]);
            state = State::Paying { left: bytes };
        }
        self.requests.insert(key, Request { peer, index, addr, nonce, state });
        Ok(())
    }

    /// A dial that runs keeps its place even if the client has gone.
    pub(crate) fn handle_ended(&mut self, key: Key) {
        self.requests.retain(|other, request| *other != key || request.state == State::Dialing);
    }

    pub(crate) fn handle_dialed_back(
        &mut self,
        cx: &mut Context,
        DialBackId(key, _): DialBackId,
        outcome: DialBackOutcome,
    ) {
        let Some(Request { index, addr, nonce, .. }) = self.requests.remove(&key) else { return };
        if nonce.is_none() {
            let response = match outcome {
                DialBackOutcome::NotDialed => v1::response(v1::DIAL_REFUSED, None),
                DialBackOutcome::Unreachable => v1::response(v1::DIAL_ERROR, None),
                DialBackOutcome::Unanswered | DialBackOutcome::Answered => v1::response(v1::OK, Some(addr.addr)),
            };
            return cx.streams.answer(key, response);
        }
        let (status, dial_status) = match outcome {
            DialBackOutcome::NotDialed => (wire::DIAL_REFUSED, 0),
            DialBackOutcome::Unreachable => (wire::OK, wire::DIAL_ERROR),
            DialBackOutcome::Unanswered => (wire::OK, wire::DIAL_BACK_ERROR),
            DialBackOutcome::Answered => (wire::OK, wire::OK),
        };
        cx.streams.answer(key, Message::Response { status, index, dial_status }.encode());
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let pause = |request: &Request| if let State::Pausing { until } = request.state { Some(until) } else { None };
        self.requests.values().filter_map(pause).min()
    }

    pub(crate) fn handle_timeout(&mut self, cx: &mut Context) {
        for (key, Request { peer, addr, nonce, state, .. }) in &mut self.requests {
            if matches!(state, State::Pausing { until } if *until <= cx.now) {
                *state = State::Dialing;
                let message = nonce.map(delivery).unwrap_or_default();
                let dial = DialBack { id: DialBackId(*key, addr.transport), peer: *peer, addr: addr.addr, message };
                cx.events.push_back(Event::DialBack(dial));
            }
        }
    }
}

/// The bytes that deliver a nonce.
fn delivery(nonce: u64) -> Bytes {
    let body = wire::encode_dial_back(nonce);
    let mut message = Vec::new();
    varint::encode_to(body.len() as u64, &mut message);
    message.extend_from_slice(&body);
    message.into()
}
