//! One poll for timers, requests and news, so that a program cannot forget one of them.

use std::time::Duration;

use septa_core::{
    Role,
    host::{self, Output},
    node,
};

use super::{Host, InfoField};
use crate::{Error, ErrorKind, Event, MIN_BUFFER, Result};

impl Host {
    /// Runs the timers that are due and returns the next event.
    ///
    /// `buffer` receives the bytes of [`Event::Send`]. It needs [`MIN_BUFFER`] bytes, and [`BUFFER`](crate::BUFFER) is best.
    #[inline]
    pub fn poll(&mut self, now: u64, buffer: &mut [u8]) -> Result<Option<Event>> {
        if buffer.len() < MIN_BUFFER {
            return Err(ErrorKind::Invalid.because(format_args!("the buffer needs at least {MIN_BUFFER} bytes")));
        }
        let (running, now) = self.at(now)?;
        // Before the timers, so that a socket that has room again does not count as stalled.
        while let Some(socket) = running.flushable.pop_front() {
            if let Some(event) = running.flush(socket, buffer) {
                return Ok(Some(event));
            }
        }
        running.core.handle_timeout(now);
        loop {
            let running = self.running()?;
            let event = match running.core.poll(now, buffer) {
                None => return Ok(None),
                Some(Output::Transmit(transmit)) => running.send(transmit.id.to_bits(), transmit.len, false),
                Some(Output::Action(action)) => running.request(action),
                Some(Output::Event(event)) => self.translate(event),
            };
            if event.is_some() {
                return Ok(event);
            }
        }
    }

    /// Returns how long the loop can wait before the next poll, or `None` for no limit.
    #[inline]
    pub fn timeout(&mut self, now: u64) -> Result<Option<Duration>> {
        let (running, now) = self.at(now)?;
        let deadline = if running.flushable.is_empty() { running.core.poll_timeout() } else { Some(now) };
        Ok(deadline.map(|deadline| deadline.saturating_duration_since(now)))
    }

    /// Returns `None` for an event that programs do not get.
    fn translate(&mut self, event: host::Event) -> Option<Event> {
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
            host::Event::Identified { peer, connection } => {
                let socket = connection.to_bits();
                let agent = self.peer_info(socket, InfoField::Agent, 0).ok()?.unwrap_or_default();
                Event::Identified { socket, peer, agent }
            }
            host::Event::Pinged { peer, connection, outcome } => {
                Event::Pong { socket: connection.to_bits(), peer, outcome: outcome.map_err(Error::from) }
            }
            host::Event::Node(event) => return translate_node(event),
            host::Event::ShutDown => Event::Stopped,
            _ => return None,
        })
    }
}

#[cold]
fn translate_node(event: node::Event) -> Option<Event> {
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
            let reasons: Vec<_> = attempts.iter().map(|attempt| format!("{}: {}", attempt.addr, attempt.why)).collect();
            let cause = if reasons.is_empty() { node::DialError::NoAddresses.to_string() } else { reasons.join("; ") };
            Event::DialFailed { peer, will_retry: retry_at.is_some(), error: ErrorKind::NotConnected.because(cause) }
        }
        _ => return None,
    })
}
