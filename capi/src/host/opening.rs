//! Streams that have a handle while the core's opener still dials their peer or waits for room.

use std::collections::BTreeMap;

use septa_core::{
    host::{self, MachineId},
    opener::{OpenId, OpenOutcome, Opener},
};

use super::{
    Host, Running,
    streams::{Held, no_room},
};
use crate::{Error, Event, Output, Result, address::parse};

/// Exists from the first call on.
pub(super) struct Opening {
    opener: host::Running<Opener>,
    /// The handle of each call that has not ended. Only the program adds to them.
    handles: BTreeMap<OpenId, u64>,
}

impl Host {
    /// Dials a peer if necessary, opens a stream by the [rules of the core](Opener), and returns its handle.
    ///
    /// [`Negotiated`](Event::Negotiated) or [`StreamRefused`](Event::StreamRefused) follows. Until then, reads and
    /// writes are blocked, and [`close`](Self::close) cancels the call.
    pub fn connect_and_open(&mut self, now: u64, address: &str, protocol: &str, user: u64) -> Result<u64> {
        let (running, now) = self.at(now)?;
        let protocol = parse(protocol, "a protocol")?;
        running.check_not_stopping()?;
        running.check_room()?;
        let peer = running.remember(address)?;

        let handle = running.new_handle();
        let opening = match &mut running.opening {
            Some(opening) => opening,
            unset => {
                unset.insert(Opening { opener: running.core.run(now, Opener::default())?, handles: BTreeMap::new() })
            }
        };
        let call = running.core[opening.opener].open(peer, protocol);
        opening.handles.insert(call, handle);
        running.streams.insert(handle, Held { id: None, call: Some(call), user, reset_code: None });
        Ok(handle)
    }
}

impl Running {
    /// Counts the handles that still wait for their stream.
    pub(super) fn opening_count(&self) -> usize {
        self.opening.as_ref().map_or(0, |opening| opening.handles.len())
    }

    /// Passes a choice on to the call of a stream, if that is not open yet.
    pub(super) fn set_wait_of_opening(&mut self, handle: u64, wait_for_ready: bool) {
        let call = self.streams.get(&handle).and_then(|held| held.call);
        if let (Some(call), Some(opening)) = (call, &self.opening) {
            self.core[opening.opener].set_wait_for_ready(call, wait_for_ready);
        }
    }

    /// Gives up the call of a stream that is not open yet, if there is one.
    pub(super) fn cancel_opening(&mut self, handle: u64) {
        let call = self.streams.get_mut(&handle).and_then(|held| held.call.take());
        if let (Some(call), Some(opening)) = (call, &mut self.opening) {
            opening.handles.remove(&call);
            self.core[opening.opener].cancel(call);
        }
    }

    /// Queues the events for the next outcome of the opener. False if `machine` is another, or there is none.
    pub(super) fn take_opened(&mut self, machine: MachineId) -> bool {
        let has_room = self.has_room();
        let Some(opening) = self.opening.as_mut().filter(|opening| opening.opener.id() == machine) else {
            return false;
        };
        let Some(OpenOutcome { id, result, .. }) = self.core.next_event(opening.opener) else { return false };

        let handle = opening.handles.remove(&id);
        let Some((stream, held)) = handle.and_then(|handle| Some((handle, self.streams.get_mut(&handle)?))) else {
            // The program has closed the handle after the call had ended.
            if let Some(unwanted) = result.ok().and_then(|id| self.core.stream(id)) {
                unwanted.release();
            }
            return true;
        };

        held.call = None;
        let user = held.user;
        let result = match result {
            Ok(id) if !has_room => {
                if let Some(unwanted) = self.core.stream(id) {
                    unwanted.release();
                }
                Err(no_room())
            }
            result => result.map_err(Error::from),
        };
        match result {
            Ok(id) => {
                held.id = Some(id);
                if let Some(mut opened) = self.core.stream(id) {
                    opened.set_tag(stream);
                }
                // The opener has taken the stream's first events, and the program may have been blocked.
                let socket = id.connection.to_bits();
                self.pending.push_back(Output::Event(Event::Negotiated { socket, stream, user }));
                self.pending.push_back(Output::Event(Event::Writable { socket, stream, user }));
                self.pending.push_back(Output::Event(Event::Readable { socket, stream, user }));
            }
            Err(error) => {
                held.reset_code = error.reset_code();
                self.pending.push_back(Output::Event(Event::StreamRefused { socket: 0, stream, user, error }));
            }
        }
        true
    }

    /// Whether a queued output is about a stream that the program has closed since.
    pub(super) fn is_outdated(&self, output: &Output) -> bool {
        match output {
            Output::Event(Event::Writable { stream, .. } | Event::Readable { stream, .. }) => {
                !self.streams.contains_key(stream)
            }
            _ => false,
        }
    }
}
