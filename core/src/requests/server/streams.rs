//! The server's streams: admits them, reads and writes them, and ends them.

use alloc::{boxed::Box, vec::Vec};
use core::{mem, task::Poll, time::Duration};

use super::{Inbound, Server, responses::Responses};
use crate::{
    Instant, PeerId,
    channel::transmit::Source,
    connection::{
        Tracking,
        codes::stream::{NO_ERROR, NOT_HANDLED, PROTOCOL_VIOLATION, RESOURCE_LIMIT},
    },
    grace::Grace,
    machine::{Failure, InboundLimits, Io, Verdict, report_loss},
    node::UndeliveredCause,
    requests::{
        rpc::answering::{Ending, Mode, Offer, Permit, RequestStream, Step},
        setup::{CHUNKS_PER_TURN, Setup},
    },
    stream_id::StreamId,
    time::earlier,
};

/// How long a peer can go without reading the last responses of a stream that has ended. Stops it from keeping them in
/// memory. During a shutdown, the limit of the shutdown applies instead.
const LINGER: Duration = Duration::from_secs(10);

impl Server {
    pub(in crate::requests) fn handle_ready(&mut self, stream: StreamId) -> bool {
        let is_read = self.streams.contains_key(&stream);
        if is_read {
            self.due.push(stream);
        }
        is_read || self.parked.contains(&stream)
    }

    pub(in crate::requests) fn accept(&mut self, io: &mut Io<'_>, setup: &Setup, peer: PeerId, stream: StreamId) {
        if self.is_draining || !self.is_serving {
            return io.transport.release(stream, Some(NOT_HANDLED));
        }
        if self.responses.is_none() && !setup.is_bounded() {
            self.responses = Some(Box::new(Responses::new(io.transport.memory(), setup.max_response_len)));
        }
        if let Some([_, shared]) = &setup.sharing
            && matches!(io.transport.poll_protocol(stream), Poll::Ready(Ok(agreed)) if agreed == *shared)
        {
            return self.accept_shared(io, setup, peer, stream);
        }

        // The further exchanges of a peer take turns in its slots.
        if self.streams.len() >= setup.max_inbound_streams
            && (self.mode == Mode::Multiplexed || self.scheduler.streams_of(&peer).is_empty())
        {
            return io.transport.release(stream, Some(RESOURCE_LIMIT));
        }

        // Before the rate, so that a stream counts only once however long it waits.
        if self.scheduler.is_full(&peer) && io.transport.defer(stream) {
            return;
        }

        let verdict = match self.limits {
            Some(limits) if self.mode == Mode::Exchange => io.admit_stream(limits, peer, stream),
            _ => Some(Verdict::Admit),
        };
        let not_before = match verdict {
            None => return,
            Some(Verdict::Admit) => None,
            Some(Verdict::Delay(until)) => Some(until),
            Some(Verdict::Refuse(excess)) => return io.transport.release(stream, Some(excess.code())),
        };

        let (offer, lost) = self.scheduler.offer(peer, stream, |parked| io.transport.poll_lost(*parked).is_ready());
        for stream in lost {
            self.parked.remove(&stream);
            io.transport.release(stream, None);
        }
        match offer {
            Offer::Granted(permit, stream) => self.admit(io, setup, permit, stream, not_before),
            Offer::Parked => _ = self.parked.insert(stream),
            Offer::Refused(_) if self.scheduler.is_closed() => io.transport.release(stream, Some(NO_ERROR)),
            Offer::Refused(_) => io.transport.release(stream, Some(RESOURCE_LIMIT)),
        }
    }

    /// Gives each stream that is due one turn.
    pub(in crate::requests) fn drive(&mut self, io: &mut Io<'_>, setup: &Setup) {
        self.has_urgent_answer = false;
        self.now = io.now;
        self.shed_responses();
        for (from, fault) in self.faults.drain(..) {
            fault.report(io, from, &setup.protocol);
        }
        for (peer, count, cause) in self.losses.drain(..) {
            report_loss(io.transport, Some(peer), Some(&setup.protocol), count, cause);
        }

        self.intake.resume(&mut self.due);
        while let Some(stream) = self.deadlines.pop_due(io.now) {
            self.due.push(stream);
        }
        for _ in 0..self.due.len() {
            let Some(stream) = self.due.pop() else { break };
            if self.parked.remove(&stream) {
                io.transport.release(stream, Some(NOT_HANDLED));
            } else if let Some(ending) = self.carry(io, setup, stream) {
                self.end(io, setup, stream, ending);
            }
            if let Some(inbound) = self.streams.get_mut(&stream) {
                inbound.has_response &= inbound.has_output();
                // A close waits for one more turn, which writes the latest answers and ends a shared stream.
                let needs_turn = inbound.requests.takes_more()
                    && (inbound.shared.is_some() || !io.transport.usability(stream.connection).is_closing);
                inbound.hold.set(io.transport, stream, inbound.has_response || needs_turn);
                count_messages(io, &mut inbound.requests, stream);
                if self.mode == Mode::Multiplexed || inbound.shared.is_some() {
                    io.transport.set_idle(stream, inbound.awaited.is_empty() && inbound.requests.stats().waiting == 0);
                }
            }
        }
        while let Some((permit, stream)) = self.scheduler.next_unparked() {
            self.parked.remove(&stream);
            self.admit(io, setup, permit, stream, None);
        }
        if let Some(responses) = &mut self.responses {
            responses.schedule_recheck(io.now);
        }
    }

    /// Gives up every stream. The responses that the streams have taken are still sent.
    pub(in crate::requests) fn release_all(&mut self, io: &mut Io<'_>, setup: &Setup) {
        for stream in mem::take(&mut self.parked) {
            io.transport.release(stream, None);
        }
        for stream in self.streams.keys().copied().collect::<Vec<_>>() {
            // Without a length, the peer would take the part that was written for the whole response.
            if setup.has_length_prefix
                || self.streams.get(&stream).is_some_and(|to| to.shared.is_some() || !to.has_output())
            {
                io.transport.finish(stream);
            }
            self.remove(io, setup, stream, None, UndeliveredCause::Stopped);
        }
    }

    fn admit(&mut self, io: &mut Io<'_>, setup: &Setup, permit: Permit, stream: StreamId, not_before: Option<Instant>) {
        let store = |mut requests: RequestStream| {
            requests.set_max_response_len(setup.max_response_len);
            if setup.tracing.is_some() {
                requests.accept_contexts();
            }

            self.streams.insert(stream, Box::new(Inbound::new(requests, not_before)));
            stream
        };

        let Some(admitted) = self.scheduler.admit(permit, stream.connection, io.now, store) else {
            return io.transport.release(stream, None);
        };

        if let Some(replaced) = admitted.replaced {
            self.settle(replaced, |requests, wake| requests.end(Ending::Lost, wake));
        }
        io.transport.set_priority(stream, setup.options.priority);
        self.due.push(stream);
    }

    /// Writes responses and reads requests. Returns how the stream ends, once it does.
    fn carry(&mut self, io: &mut Io<'_>, setup: &Setup, stream: StreamId) -> Option<Ending> {
        // Named requests fail instead of being sent again, because a server can end its callers' wait by a disconnect.
        let inbound = self.streams.get(&stream)?;
        if inbound.shared.is_some()
            && inbound.requests.takes_more()
            && io.transport.usability(stream.connection).is_closing
        {
            self.settle(stream, |requests, wake| requests.go_away(wake));
        }
        self.write_parts(io, setup, stream);

        let inbound = self.streams.get(&stream)?;
        let is_leaving = self.scheduler.is_closed() || inbound.requests.is_going_away();
        if is_leaving && inbound.awaited.is_empty() && !inbound.has_response {
            // Only refusals follow. A dead peer that misses them must neither delay a shutdown nor count as a loss.
            io.transport.set_tracking(stream, Tracking::Refusals);
        }
        if let Some(ending) = inbound.requests.ending() {
            return Some(ending);
        }
        let is_exchange = inbound.requests.announced().is_some();
        for _ in 0..CHUNKS_PER_TURN {
            let not_before = self.limits.and_then(|limits| self.check_rates(io, limits, stream));
            let late_at = self.refuse_late(io, stream);
            let step = match self.settle(stream, |requests, _| write(io, requests, stream))? {
                Step::Read if not_before.is_none() && !self.try_read(stream) => Step::Wait,
                step => step,
            };
            let read = match step {
                Step::End(ending) => return Some(ending),
                Step::Read if not_before.is_none() && is_exchange && self.intake.has_room_for_all() => {
                    io.transport.poll_read_joined(stream)
                }
                Step::Read if not_before.is_none() => io.transport.poll_read_chunk(stream),
                Step::Wait if io.transport.poll_lost(stream).is_ready() => return Some(Ending::Lost),
                Step::Read | Step::Wait => Poll::Pending,
            };
            match read {
                Poll::Ready(Ok(Some(mut chunk))) => {
                    self.settle(stream, |requests, _| requests.handle_chunk(&mut chunk))
                }
                Poll::Ready(Ok(None)) => self.settle(stream, |requests, _| requests.handle_eof()),
                Poll::Ready(Err(_)) => return Some(Ending::Lost),
                Poll::Pending => {
                    let inbound = self.streams.get(&stream)?;
                    let deadline = inbound.requests.poll_timeout();
                    if deadline.is_none_or(|deadline| io.now < deadline) {
                        let of_parts = inbound.shared.as_ref().and_then(|shared| shared.deadline);
                        self.deadlines.update(stream, earlier(deadline.or(of_parts), earlier(not_before, late_at)));
                        return None;
                    }
                    self.settle(stream, |requests, _| requests.handle_timeout(io.now))
                }
            };
        }
        self.due.push(stream);
        None
    }

    /// Whether there is room to read a stream. If not, it gets a turn when there is.
    fn try_read(&mut self, stream: StreamId) -> bool {
        let Some(inbound) = self.streams.get_mut(&stream) else { return false };
        let Inbound { requests, charge, .. } = &mut **inbound;
        let from = (requests.key().peer(), stream);
        if !requests.expects_requests() || self.intake.try_read(from, charge, requests.announced(), &mut self.due) {
            return true;
        }
        requests.excuse_delay();
        false
    }

    /// Admits or refuses the new requests of a multiplexed stream. Returns until when a stream must not be read.
    fn check_rates(&mut self, io: &mut Io<'_>, limits: InboundLimits, stream: StreamId) -> Option<Instant> {
        loop {
            let inbound = self.streams.get_mut(&stream)?;
            if !inbound.requests.has_unchecked() {
                return inbound.not_before.filter(|until| io.now < *until);
            }
            let verdict = io.admit(limits, inbound.requests.key().peer());
            if let Verdict::Delay(until) = verdict {
                inbound.not_before = Some(until);
            }
            self.settle(stream, |requests, _| match verdict {
                Verdict::Admit | Verdict::Delay(_) => requests.pass(),
                Verdict::Refuse(excess) => requests.turn_away(excess.reason()),
            });
        }
    }

    fn end(&mut self, io: &mut Io<'_>, setup: &Setup, stream: StreamId, ending: Ending) {
        if ending == Ending::Lost && io.transport.poll_lost(stream) == Poll::Ready(Failure::Reset) {
            self.settle(stream, |requests, _| requests.handle_reset());
            // A caller that resets its exchange has given up the response.
            if let Some(inbound) = self.streams.get_mut(&stream).filter(|inbound| inbound.shared.is_none()) {
                inbound.has_response &= self.mode != Mode::Exchange;
            }
        }
        if self.streams.get(&stream).is_some_and(|inbound| inbound.flush_until.is_none()) {
            self.settle(stream, |requests, wake| requests.end(ending, wake));
        }
        let Some(inbound) = self.streams.get_mut(&stream) else { return };
        let reset = match ending {
            Ending::Finished | Ending::Closed => {
                // A stream that takes one byte has made progress.
                if inbound.requests.write_up_to(io.transport, stream, 1).is_ready() || io.transport.is_shutting_down() {
                    inbound.flush_until = None;
                    inbound.flush_grace = Grace::default();
                }
                let until = inbound.flush_until.unwrap_or(io.now.saturating_add(LINGER));
                let until = inbound.flush_grace.extend(until, io.now).unwrap_or(until);
                inbound.flush_until = Some(until);

                match inbound.requests.write_to(io.transport, stream) {
                    Poll::Ready(Ok(())) => io.transport.finish(stream),
                    Poll::Pending if io.now < until => return self.deadlines.set(stream, until),
                    _ => {}
                }
                None
            }
            Ending::Lost => None,
            Ending::Refused if inbound.requests.is_turned_away() => Some(NOT_HANDLED),
            Ending::Refused => Some(inbound.refusal_code),
            Ending::Violation => Some(PROTOCOL_VIOLATION),
            Ending::TooLong => {
                let from = (inbound.requests.key().peer(), stream.connection);
                io.report_too_long(from, &setup.protocol, setup.options.config.max_message_len);
                Some(PROTOCOL_VIOLATION)
            }
        };
        let is_late = matches!(ending, Ending::Closed | Ending::Refused) && io.transport.poll_lost(stream).is_pending();
        let cause = if is_late { UndeliveredCause::NotTaken } else { UndeliveredCause::Broken };
        self.remove(io, setup, stream, reset, cause);
    }

    /// Gives up a stream. Responses that it has not taken are reported with `cause`.
    fn remove(
        &mut self,
        io: &mut Io<'_>,
        setup: &Setup,
        stream: StreamId,
        reset: Option<u32>,
        cause: UndeliveredCause,
    ) {
        io.transport.release(stream, reset);
        self.deadlines.stop(stream);
        let Some(mut inbound) = self.streams.remove(&stream) else { return };
        let key = inbound.requests.key();
        count_messages(io, &mut inbound.requests, stream);
        if inbound.has_response && inbound.has_output() {
            report_loss(io.transport, Some(key.peer()), Some(&setup.protocol), 0, cause);
        }

        self.intake.remove((key.peer(), stream), inbound.charge, &mut self.due);
        if let Some(responses) = &mut self.responses {
            let pace = responses.update(key.peer(), &mut inbound.unsent, 0);
            self.set_pace(key.peer(), pace);
        }
        self.scheduler.remove(&key);
    }
}

fn count_messages(io: &mut Io<'_>, requests: &mut RequestStream, stream: StreamId) {
    io.count_messages(&requests.key().peer(), stream, mem::take(&mut requests.uncounted));
}

/// Writes as much as the stream accepts, and returns the next step.
fn write(io: &mut Io<'_>, requests: &mut RequestStream, stream: StreamId) -> Step {
    if let Some(ending) = requests.ending() {
        return Step::End(ending);
    }
    match requests.write_to(io.transport, stream) {
        Poll::Ready(Ok(())) => requests.next_step(None),
        Poll::Ready(Err(_)) => Step::End(Ending::Lost),
        Poll::Pending => requests.next_step(Some(io.now)),
    }
}
