//! Polling, and events in their C layout.

use std::{
    ffi::{c_char, c_int, c_void},
    fmt::Display,
    mem::MaybeUninit,
};

use super::{
    arguments::{bytes_mut, cut, place, saturated, user_pointer, write_text},
    constants::*,
    entry::{enter, number, septa_host},
};
use crate::{Error, Event, Output, PeerId, Result};

/// Marks text that did not fit.
const ELLIPSIS: &str = "...";

/// A result of [`septa_poll`], which leaves the bytes after the end of each text as they were.
#[allow(missing_docs, reason = "the header documents the fields for each kind")]
#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub struct septa_event {
    pub kind: c_int,
    pub error: c_int,
    pub socket: u64,
    pub stream: u64,
    pub user: *mut c_void,
    pub value: u64,
    pub peer: [c_char; SEPTA_PEER_SIZE],
    pub text: [c_char; SEPTA_TEXT_SIZE],
}

/// See [`Host::poll_output`](crate::Host::poll_output).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_poll(
    host: *mut septa_host,
    now: u64,
    buffer: *mut u8,
    len: usize,
    event: *mut septa_event,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `buffer` has `len` bytes and `event` is writable.
    number(unsafe {
        enter(host, |host| {
            let event = place(event)?;
            host.poll_output(now, bytes_mut(buffer, len)?)?.map_or_else(Fields::default, Fields::from).store(event)
        })
    })
}

/// See [`Host::timeout`](crate::Host::timeout).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_timeout_ms(host: *mut septa_host, now: u64) -> c_int {
    // SAFETY: by the contract, `host` is null or live.
    match unsafe { enter(host, |host| host.timeout(now)) } {
        // Rounded down, the loop would spin through the last millisecond.
        Ok(Some(time)) => saturated(time.as_nanos().div_ceil(1_000_000)),
        Ok(None) => -1,
        Err(_) => 0,
    }
}

/// The content of a [`septa_event`] without its large arrays, which frequent events do not use.
#[derive(Default)]
pub(super) struct Fields {
    kind: c_int,
    error: c_int,
    socket: u64,
    stream: u64,
    user: u64,
    value: u64,
    peer: Option<PeerId>,
    text: Option<String>,
}

impl Fields {
    #[inline]
    fn new(kind: c_int, socket: u64) -> Self {
        Self { kind, socket, ..Self::default() }
    }

    fn peer(self, peer: impl Into<Option<PeerId>>) -> Self {
        Self { peer: peer.into(), ..self }
    }

    fn value(self, value: impl TryInto<u64>) -> Self {
        Self { value: value.try_into().unwrap_or(u64::MAX), ..self }
    }

    fn text(self, text: impl Display) -> Self {
        let mut text = text.to_string();
        if text.len() >= SEPTA_TEXT_SIZE {
            text = [cut(&text, SEPTA_TEXT_SIZE - 1 - ELLIPSIS.len()), ELLIPSIS].concat();
        }
        Self { text: Some(text), ..self }
    }

    fn error(self, error: &Error) -> Self {
        Self { error: error.kind() as c_int, ..self.text(error) }
    }

    #[inline]
    pub(super) fn store(self, event: &mut MaybeUninit<septa_event>) -> Result<c_int> {
        let event = event.as_mut_ptr();
        // SAFETY: `event` comes from an exclusive reference. Its fields have no destructors and are only written, and each
        // array is passed with its own length.
        unsafe {
            (*event).kind = self.kind;
            (*event).error = self.error;
            (*event).socket = self.socket;
            (*event).stream = self.stream;
            (*event).user = user_pointer(self.user);
            (*event).value = self.value;
            (*event).peer[0] = 0;
            (*event).text[0] = 0;
            if let Some(peer) = &self.peer {
                write_text((&raw mut (*event).peer).cast(), SEPTA_PEER_SIZE, &peer.to_string())?;
            }
            if let Some(text) = &self.text {
                write_text((&raw mut (*event).text).cast(), SEPTA_TEXT_SIZE, text)?;
            }
        }
        Ok(self.kind)
    }
}

impl From<Output> for Fields {
    #[inline]
    fn from(output: Output) -> Self {
        let of_handle = |kind, stream, user| Self { stream, user, ..Self::new(kind, 0) };
        match output {
            Output::Event(event) => event.into(),
            Output::Multicast { interface, len } => Self::new(SEPTA_MULTICAST, 0).text(interface).value(len),
            Output::Receivable { handle, user } => of_handle(SEPTA_RECEIVABLE, handle, user),
            Output::Sendable { handle, user, peer } => of_handle(SEPTA_SENDABLE, handle, user).peer(peer),
            Output::Dropped { handle, user, peer, error } => {
                // Programs may rely on the `user` of every SEPTA_DROPPED.
                let kind = if handle == 0 { SEPTA_UNDELIVERED } else { SEPTA_DROPPED };
                of_handle(kind, handle, user).peer(peer).error(&error).value(error.messages().unwrap_or(0))
            }
            Output::Cancelled { request, user } => of_handle(SEPTA_CANCELLED, request, user),
            Output::SendUdp { socket, to, len } => {
                Self { stream: to.port().into(), ..Self::new(SEPTA_SEND_UDP, socket) }.text(to.ip()).value(len)
            }
            Output::Reserved => Self::new(SEPTA_RESERVED, 0),
            Output::Failing { part, cause } => Self::new(SEPTA_FAILING, 0).text(format_args!("{part}: {cause}")),
            Output::Recovered { part } => Self::new(SEPTA_RECOVERED, 0).text(part),
        }
    }
}

impl From<Event> for Fields {
    #[inline]
    fn from(event: Event) -> Self {
        match event {
            Event::Connect { socket, address } => {
                Self::new(SEPTA_CONNECT, socket).text(address.ip()).value(address.port())
            }
            Event::Resolve { lookup, name } => Self::new(SEPTA_RESOLVE, lookup).text(name),
            Event::Send { socket, user, len } => Self { user, value: len as u64, ..Self::new(SEPTA_SEND, socket) },
            Event::Shutdown { socket, user } => Self { user, ..Self::new(SEPTA_SHUTDOWN, socket) },
            Event::Close { socket, user } => Self { user, ..Self::new(SEPTA_CLOSE, socket) },
            Event::Opened { socket, peer, remote, is_dialer } => {
                Self::new(SEPTA_OPENED, socket).peer(peer).text(remote).value(is_dialer)
            }
            Event::Closed { socket, peer, was_open, reason } => {
                Self::new(SEPTA_CLOSED, socket).peer(peer).text(reason).value(was_open)
            }
            Event::DialFailed { peer, will_retry, error } => {
                Self::new(SEPTA_DIAL_FAILED, 0).peer(peer).error(&error).value(will_retry)
            }
            Event::Stopped => Self::new(SEPTA_STOPPED, 0),
            Event::PeerDenied { peer, error } => Self::new(SEPTA_PEER_DENIED, 0).peer(peer).error(&error),
            Event::Identified { socket, peer, agent } => Self::new(SEPTA_IDENTIFIED, socket).peer(peer).text(agent),
            Event::OpenUnblocked { socket, peer } => Self::new(SEPTA_OPEN_UNBLOCKED, socket).peer(peer),
            Event::Pong { socket, peer, outcome: Ok(time) } => {
                Self::new(SEPTA_PONG, socket).peer(peer).value(time.as_nanos())
            }
            Event::Pong { socket, peer, outcome: Err(error) } => Self::new(SEPTA_PONG, socket).peer(peer).error(&error),
            Event::Accepted { socket, stream, peer, protocol, number } => {
                Self { stream, ..Self::new(SEPTA_ACCEPTED, socket) }.peer(peer).text(protocol).value(number)
            }
            Event::Readable { socket, stream, user } => Self { stream, user, ..Self::new(SEPTA_READABLE, socket) },
            Event::Writable { socket, stream, user } => Self { stream, user, ..Self::new(SEPTA_WRITABLE, socket) },
            Event::StreamRefused { socket, stream, user, error } => {
                Self { stream, user, ..Self::new(SEPTA_STREAM_REFUSED, socket) }.error(&error)
            }
            Event::Negotiated { socket, stream, user } => Self { stream, user, ..Self::new(SEPTA_NEGOTIATED, socket) },
        }
    }
}
