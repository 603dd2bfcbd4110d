//! One poll for timers, requests and news, so that a program cannot forget one of them.

use std::time::Duration;

use septa_core::{
    Role, host,
    node::{self, Component},
};

use super::{HAS_MACHINES, Host, InfoField, Running};
use crate::{Error, ErrorKind, Event, MIN_BUFFER, Output, Result};

impl Host {
    /// Runs the timers that are due and returns the next event.
    ///
    /// `buffer` receives the bytes of [`Event::Send`]. It needs [`MIN_BUFFER`] bytes, and [`BUFFER`](crate::BUFFER) is best.
    ///
    /// With QUIC, channels, topics, requests or relays, call [`poll_output`](Self::poll_output): this skips their events.
    #[inline]
    pub fn poll(&mut self, now: u64, buffer: &mut [u8]) -> Result<Option<Event>> {
        loop {
            match self.poll_output(now, buffer)? {
                Some(Output::Event(event)) => return Ok(Some(event)),
                Some(_) => {}
                None => return Ok(None),
            }
        }
    }

    /// Works like [`poll`](Self::poll), and also returns the events of QUIC, channels, topics, requests and relays.
    #[inline]
    pub fn poll_output(&mut self, now: u64, buffer: &mut [u8]) -> Result<Option<Output>> {
        if buffer.len() < MIN_BUFFER {
            return Err(ErrorKind::Invalid.because(format_args!("the buffer needs at least {MIN_BUFFER} bytes")));
        }
        let (running, now) = self.at(now)?;
        #[cfg(all(unix, feature = "capi"))]
        running.own_sockets.check_unused()?;
        // Before the timers, so that a socket that has room again does not count as stalled.
        #[cfg(not(target_os = "unknown"))]
        while let Some(socket) = running.flushable.pop_front() {
            if let Some(event) = running.flush(socket, buffer) {
                return Ok(Some(Output::Event(event)));
            }
        }
        running.core.handle_timeout(now);
        loop {
            let running = self.running()?;
            #[cfg(not(target_os = "unknown"))]
            if let Some(output) = running.udp.poll(buffer)? {
                return Ok(Some(output));
            }
            if let Some(output) = running.poll_machines(buffer) {
                return Ok(Some(output));
            }
            let event = match running.core.poll(now, buffer) {
                None => return Ok(if HAS_MACHINES { running.poll_reservations() } else { None }),
                Some(host::Output::Transmit(transmit)) => running.send(transmit.id.to_bits(), transmit.len, false),
                #[cfg(not(target_os = "unknown"))]
                Some(host::Output::Action(host::Action::SendDatagrams(datagrams))) => {
                    running.udp.queue(&datagrams, buffer);
                    None
                }
                Some(host::Output::Action(action)) => running.request(action),
                Some(host::Output::Event(event)) => self.translate(event),
            };
            if let Some(event) = event {
                return Ok(Some(Output::Event(event)));
            }
        }
    }

    /// Returns how long the loop can wait before the next poll, or `None` for no limit.
    #[inline]
    pub fn timeout(&mut self, now: u64) -> Result<Option<Duration>> {
        let (running, now) = self.at(now)?;
        #[cfg(all(unix, feature = "capi"))]
        if running.own_sockets.is_open() {
            return running.pump_timeout();
        }
        #[cfg(not(target_os = "unknown"))]
        if !running.flushable.is_empty() || running.udp.has_output() {
            return Ok(Some(Duration::ZERO));
        }
        Ok(running.core.poll_timeout().map(|deadline| deadline.saturating_duration_since(now)))
    }

    /// Returns `None` for an event that programs do not get.
    pub(super) fn translate(&mut self, event: host::Event) -> Option<Event> {
        let running = self.running.as_mut()?;
        let user = |tag| running.streams.get(&tag).map(|held| held.user);
        Some(match event {
            host::Event::Readable { stream, tag } => {
                Event::Readable { socket: stream.connection.to_bits(), stream: tag, user: user(tag)? }
            }
            host::Event::Writable { stream, tag } => {
                Event::Writable { socket: stream.connection.to_bits(), stream: tag, user: user(tag)? }
            }
            host::Event::Negotiated { stream, tag } => {
                Event::Negotiated { socket: stream.connection.to_bits(), stream: tag, user: user(tag)? }
            }
            host::Event::Refused { stream, tag, reason } => {
                let (held, error) = (running.streams.get_mut(&tag)?, Error::from(reason));
                held.reset_code = error.reset_code();
                Event::StreamRefused { socket: stream.connection.to_bits(), stream: tag, user: held.user, error }
            }
            host::Event::Accepted { peer, stream, protocol } => {
                let number = self.protocols.iter().position(|served| *served == protocol)?;
                let socket = stream.connection.to_bits();
                Event::Accepted { socket, stream: running.accept(stream)?, peer, protocol, number }
            }
            host::Event::OpenUnblocked { connection } => {
                let peer = running.core.connection_ref(connection)?.peer()?;
                Event::OpenUnblocked { socket: connection.to_bits(), peer }
            }
            host::Event::Identified { peer, connection } if !running.is_restricted(connection) => {
                let socket = connection.to_bits();
                let agent = self.peer_info(socket, InfoField::Agent, 0).ok()?.unwrap_or_default();
                Event::Identified { socket, peer, agent }
            }
            host::Event::Pinged { peer, connection, outcome } => {
                Event::Pong { socket: connection.to_bits(), peer, outcome: outcome.map_err(Error::from) }
            }
            host::Event::Node(event) => return running.translate_node(event),
            host::Event::Machine(id) => {
                running.announcing = Some(id);
                return None;
            }
            host::Event::ShutDown => {
                running.report_last_lags();
                running.pending.push_back(Output::Event(Event::Stopped));
                return None;
            }
            _ => return None,
        })
    }
}

impl Running {
    #[cold]
    fn translate_node(&mut self, event: node::Event) -> Option<Event> {
        self.record_loss(&event);
        if HAS_MACHINES {
            self.watch_absent_peers(&event);
        }

        let has_bootstrap = self.discovery.bootstrap.as_ref().is_some_and(|addresses| !addresses.is_empty());
        // Without addresses, being alone is no failure.
        let name = |part: Component| (has_bootstrap || part != Component::Bootstrap).then(|| part.to_string());
        let output = match event {
            node::Event::Undelivered(report) => self.translate_report(&report),
            node::Event::Unread { peer, protocol } => {
                let error = ErrorKind::Lost.because(format_args!("data from {peer} on {protocol} was dropped unread"));
                Output::Dropped { handle: 0, user: 0, peer: Some(peer), error: error.with_protocol(Some(protocol)) }
            }
            node::Event::Failing { component, cause } => Output::Failing { part: name(component)?, cause },
            node::Event::Recovered { component } => Output::Recovered { part: name(component)? },
            #[cfg(target_os = "unknown")]
            node::Event::AddrDialed { outcome: node::Dialed { addr, reached, failed, .. }, .. } => {
                Output::Dialed { address: addr, outcome: reached.first().copied().ok_or_else(|| dial_error(&failed)) }
            }
            event if HAS_MACHINES && !self.screen(&event) => return None,
            event => return translate_peer(event),
        };
        self.pending.push_back(output);
        None
    }
}

fn translate_peer(event: node::Event) -> Option<Event> {
    Some(match event {
        node::Event::Opened { peer, connection, role, endpoints } => {
            let is_dialer = role == Role::Dialer;
            Event::Opened { socket: connection.to_bits(), peer, remote: endpoints.remote, is_dialer }
        }
        node::Event::Closed { peer, connection, was_open, reason } => {
            Event::Closed { socket: connection.to_bits(), peer, was_open, reason: reason.to_string() }
        }
        node::Event::Denied { peer, remote, reason } => {
            Event::PeerDenied { peer, error: ErrorKind::Denied.because(format_args!("{remote}: {reason}")) }
        }
        node::Event::DialFailed { peer, retry_at, attempts, .. } => {
            Event::DialFailed { peer, will_retry: retry_at.is_some(), error: dial_error(&attempts) }
        }
        _ => return None,
    })
}

fn dial_error(attempts: &[node::FailedAttempt]) -> Error {
    let reasons: Vec<_> = attempts.iter().map(|attempt| format!("{}: {}", attempt.addr, attempt.why)).collect();
    let cause = if reasons.is_empty() { node::DialError::NoAddresses.to_string() } else { reasons.join("; ") };
    ErrorKind::NotConnected.because(cause)
}
