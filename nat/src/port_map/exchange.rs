//! One request at a time: its socket, retransmissions and timeout.

use alloc::{collections::VecDeque, vec::Vec};
use core::{
    net::{Ipv4Addr, SocketAddrV4},
    time::Duration,
};

use septa_core::Instant;

use super::{error::PortMapError, http};

/// Time for a search or a request.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Time for a UPnP request that changes a mapping. Some routers reload their firewall before they respond.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time before datagrams are sent again. It doubles each time (RFC 6886, section 3.1).
const FIRST_RESEND: Duration = Duration::from_millis(250);

/// The I/O that a [`PortMapper`](super::PortMapper) asks for. It has at most one socket.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// Look up the default route, and call [`handle_route`](super::PortMapper::handle_route).
    FindRoute,
    /// Send a datagram, and pass those that arrive to [`handle_datagram`](super::PortMapper::handle_datagram).
    ///
    /// Ignore errors of sending and receiving, because one destination can fail while another works.
    Send {
        /// If no socket is open, bind one to a free UDP port of this address.
        local: Ipv4Addr,
        /// The router, or a multicast group, which need not be joined.
        to: SocketAddrV4,
        /// The payload.
        data: Vec<u8>,
    },
    /// Connect over TCP, write the data, and pass the input to [`handle_recv`](super::PortMapper::handle_recv).
    Connect {
        /// The router.
        to: SocketAddrV4,
        /// The request.
        data: Vec<u8>,
    },
    /// Close the socket or abandon the lookup, if there is one.
    Close,
}

#[derive(Default, Debug)]
pub(super) struct Exchange {
    /// Each request has a new socket, so that a late response is not taken for that of the next.
    must_close: bool,
    actions: VecDeque<Action>,
    datagrams: Vec<Action>,
    fallbacks: Vec<Action>,
    /// When the datagrams are sent again, and the pause before that.
    resend: Option<(Instant, Duration)>,
    deadline: Option<Instant>,
    received: Vec<u8>,
}

impl Exchange {
    pub(super) fn begin(&mut self, now: Instant, actions: &[Action]) {
        self.end();
        self.actions.extend(actions.iter().cloned());
        self.deadline = Some(now.saturating_add(TIMEOUT));
        if let [Action::Send { .. }, ..] = actions {
            self.datagrams = actions.to_vec();
            self.resend = Some((now.saturating_add(FIRST_RESEND), FIRST_RESEND));
        }
    }

    /// Adds a datagram that few routers need. It is sent once, with the first retransmission.
    pub(super) fn add_fallback(&mut self, datagram: Action) {
        self.fallbacks.push(datagram);
    }

    pub(super) fn end(&mut self) {
        *self = Self { must_close: self.must_close || self.deadline.is_some(), ..Self::default() };
    }

    /// Gives the request that has just begun the time to change a mapping.
    pub(super) fn extend_timeout(&mut self, now: Instant) {
        self.deadline = Some(now.saturating_add(CHANGE_TIMEOUT));
    }

    /// Whether input belongs to the current request.
    pub(super) fn takes_input(&self) -> bool {
        self.deadline.is_some() && !self.must_close
    }

    /// Collects an HTTP response, and returns it once it is complete. Empty `data` is the end of the input.
    pub(super) fn handle_recv(&mut self, data: &[u8]) -> Result<Option<http::Response>, PortMapError> {
        if self.received.len().saturating_add(data.len()) > http::MAX_RESPONSE_LEN {
            return Err(PortMapError::Failed("its response is too long".into()));
        }

        self.received.extend_from_slice(data);
        match http::decode(&self.received, data.is_empty()) {
            None if data.is_empty() => Err(PortMapError::invalid_response()),
            response => Ok(response),
        }
    }

    pub(super) fn poll_action(&mut self) -> Option<Action> {
        if core::mem::take(&mut self.must_close) { Some(Action::Close) } else { self.actions.pop_front() }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.resend.map(|(at, _)| at).into_iter().chain(self.deadline).min()
    }

    pub(super) fn has_timed_out(&self, now: Instant) -> bool {
        self.deadline.is_some_and(|deadline| deadline <= now)
    }

    pub(super) fn resend_if_due(&mut self, now: Instant) {
        if let Some((_, pause)) = self.resend.filter(|(at, _)| *at <= now) {
            let pause = pause.saturating_mul(2);
            self.resend = Some((now.saturating_add(pause), pause));
            self.actions = self.datagrams.clone().into();
            self.actions.extend(self.fallbacks.drain(..));
        }
    }
}
