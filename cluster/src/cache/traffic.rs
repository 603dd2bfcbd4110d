//! Receives messages, and sends all but the copies.

use alloc::collections::btree_map::Entry;

use bytes::Bytes;
use septa_core::{
    Instant,
    machine::{Out, Peer, Violation},
    span,
    trace::Span,
};

use super::{
    handoff::{BATCH_LEN, MAX_UNCONFIRMED},
    link::{Asking, Response},
    message::{BATCH, Found, Message},
    part::Cache,
};
use crate::{
    clock::Clock,
    wire::{CACHE, Reader},
};

/// Maximum number of unanswered requests on a link. Further ones wait at the coordinator.
pub(super) const MAX_IN_FLIGHT: usize = 256;
/// Maximum number of responses that wait for a peer. Stops a peer that asks without reading from filling memory.
///
/// It is twice the sender's limit, because requests from before a reopened stream can still arrive.
pub(super) const MAX_RESPONSES: usize = 2 * (MAX_IN_FLIGHT + MAX_UNCONFIRMED);

impl Cache {
    pub(crate) fn handle_message(
        &mut self,
        now: Instant,
        clock: &mut Clock,
        peer: Peer,
        bytes: Bytes,
    ) -> Result<(), Violation> {
        let member = self.links.position(peer);
        let [_, BATCH, batch @ ..] = &bytes[..] else { return self.handle_one(now, clock, member, &bytes, &bytes) };
        let mut batch = Reader::new(batch);
        while !batch.is_empty() {
            self.handle_one(now, clock, member, &bytes, batch.bytes(bytes.len())?)?;
        }
        Ok(())
    }

    /// Handles `message`, which is a part of `bytes`.
    fn handle_one(
        &mut self,
        now: Instant,
        clock: &mut Clock,
        member: Option<usize>,
        bytes: &Bytes,
        message: &[u8],
    ) -> Result<(), Violation> {
        let (Some(member), Some((serial, message, context))) = (member, Message::decode(message)?) else {
            return Ok(());
        };
        let mut span = Span::default();
        if context.is_some() && self.propagator.is_some() {
            span = span!(parent: &span, "serve_cache_call", "server", operation = message.operation());
            span.set_parent(self.propagator, context);
        }

        let response = match message {
            Message::Read { key, tag, is_load } => {
                let key = bytes.slice_ref(key);
                let load = if is_load { Some(clock.tick(now)) } else { None };
                Response::Read { key, tag, load }
            }
            Message::Write(write) => Response::Written(self.serve_write(now, clock, member, write)),
            Message::Clear { bucket, stamp } => Response::Written(self.serve_clear(now, clock, bucket, stamp)),
            Message::Copies(entries) => self.serve_copies(now, clock, member, entries).map(|()| Response::Copied)?,
            Message::Found(_) | Message::Written(_) => {
                self.handle_answer(now, clock, member, serial, message);
                return Ok(());
            }
            Message::Copied | Message::AskLease { .. } | Message::Lease => {
                self.handle_control(member, serial, message);
                return Ok(());
            }
        };

        let link = self.links.wake(member).filter(|link| link.responses.len() < MAX_RESPONSES).ok_or(Violation)?;
        link.responses.push_back((serial, response));
        span.end(Ok("ok"));
        Ok(())
    }

    fn handle_answer(&mut self, now: Instant, clock: &mut Clock, member: usize, serial: u64, response: Message<'_>) {
        let Some(link) = self.links.get_mut(member) else { return };
        let Some(&(_, (id, round))) = link.in_flight.front().filter(|(expected, _)| *expected == serial) else {
            return;
        };

        link.in_flight.pop_front();
        link.unanswered_ticks = 0;
        if !link.queued.is_empty() {
            self.links.wake(member);
        }

        let Entry::Occupied(entry) = self.requests.entry(id) else { return };
        if entry.get().round.number != round {
            return;
        }

        let mut request = entry.remove();
        match response {
            Message::Found(found) => request.handle_found(&self.view, member, found),
            Message::Written(written) => request.handle_written(now, member, written),
            _ => {}
        }
        self.advance(now, clock, id, request);
    }

    fn handle_control(&mut self, member: usize, serial: u64, message: Message<'_>) {
        let Some(link) = self.links.wake(member) else { return };
        match (message, link.asking) {
            (Message::Copied, _) => link.unconfirmed.retain(|sent| *sent != serial),
            (Message::AskLease { view }, _) => {
                link.lease_wanted = Some(serial);
                if link.view.replace(view) != Some(view) && link.leased_at.is_some() {
                    link.void_lease();
                }
            }
            // Counting from the request, the lease ends here before it ends at the peer, however late it arrives.
            (Message::Lease, Asking::Sent { serial: sent, at }) if sent == serial => {
                link.leased_at = Some(at);
                link.asking = Asking::Answered;
            }
            _ => {}
        }
        self.drop_strays();
    }

    pub(crate) fn poll_peer(&mut self) -> Option<Peer> {
        self.links.poll_woken()
    }

    /// Writes the next message that must not wait behind copies. False if there is none.
    pub(crate) fn poll_message(&mut self, now: Instant, peer: Peer, out: &mut Out) -> bool {
        let Some(member) = self.links.position(peer) else { return false };
        if !self.links.get(member).is_some_and(|it| it.queued.len().max(it.responses.len()) > 1) {
            return self.next_message(now, member).map(|it| out.write(it)).is_some();
        }
        let empty = self.batch.begin(CACHE, BATCH).as_bytes().len();
        while self.batch.as_bytes().len() < BATCH_LEN && self.next_message(now, member).is_some() {
            self.batch.bytes(self.writer.as_bytes());
        }
        Some(self.batch.as_bytes()).filter(|batch| batch.len() > empty).map(|batch| out.write(batch)).is_some()
    }

    fn next_message(&mut self, now: Instant, member: usize) -> Option<&[u8]> {
        let link = self.links.get_mut(member)?;
        let view = self.view.digest();
        // This goes first, because the peer takes all other messages to be sent under the last view announced.
        if link.asking == Asking::Due {
            self.serial = self.serial.wrapping_add(1);
            link.asking = Asking::Sent { serial: self.serial, at: now };
            return Some(Message::AskLease { view }.encode(self.serial, &mut self.writer));
        }
        if let Some(serial) = self.links.grant_lease(now, member, view) {
            return Some(Message::Lease.encode(serial, &mut self.writer));
        }

        let link = self.links.get_mut(member)?;
        if let Some((serial, response)) = link.responses.pop_front() {
            let message = match response {
                Response::Read { key, tag, load } => {
                    let segment = self.placement.segment(&key);
                    let is_current = self.is_current(now, member, segment);
                    let found = self.replica.read(now, segment, &key, tag, load);
                    Message::Found(Found { is_final: found.is_final && is_current, ..found })
                }
                Response::Written(written) => Message::Written(written),
                Response::Copied => Message::Copied,
            };
            return Some(message.encode(serial, &mut self.writer));
        }

        while link.in_flight.len() < MAX_IN_FLIGHT {
            let (id, round) = link.queued.pop_front()?;
            let request = self.requests.get(&id).filter(|request| request.round.number == round);
            if let Some((request, message)) = request.and_then(|request| Some((request, request.message(now)?))) {
                self.serial = self.serial.wrapping_add(1);
                link.in_flight.push_back((self.serial, (id, round)));
                return Some(message.encode_in(request.span.context(self.propagator), self.serial, &mut self.writer));
            }
        }
        None
    }
}
