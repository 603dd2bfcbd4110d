//! Turns the events of a connection's core into wake-ups and a report to its owner.

use septa_core::{
    connection::{Event, StreamId, Tracking, codes},
    protocol::perf,
    services,
};

use super::{
    inner::{Inner, Line, StreamState},
    owner::{Owner, Report},
};
use crate::waiters::Woken;

/// Maximum number of inbound streams that wait for the application. Further ones are deferred, or reset with
/// [`codes::stream::RESOURCE_LIMIT`]. Stops a peer that opens streams faster than they are accepted.
const INBOUND_BACKLOG: usize = 256;

/// Work to do after the lock is released.
#[derive(Default)]
pub(super) struct Effects {
    pub(super) woken: Woken,
    /// `None` after nearly every call.
    pub(super) report: Option<Box<Report>>,
}

impl Effects {
    pub(super) fn report(&mut self) -> &mut Report {
        self.report.get_or_insert_default()
    }
}

impl Inner {
    /// Turns the core's events into wake-ups. There are usually none.
    #[inline]
    pub(super) fn dispatch(&mut self, owner: &dyn Owner, effects: &mut Effects) {
        if self.broken
            || self.has_served
            || self.core.may_have_event()
            || !self.core.takes_streams()
            || self.node.is_some()
        {
            self.dispatch_all(owner, effects);
        }
        if self.bulk_writers.as_ref().is_some_and(|bulk_writers| bulk_writers.has_waiting()) && !self.broken {
            self.call_writers(&mut effects.woken);
        }
    }

    /// Wakes the streams whose turn it is, and the task if it must begin to watch that they come.
    #[inline(never)]
    fn call_writers(&mut self, woken: &mut Woken) {
        let progress = self.progress();
        let Some(bulk_writers) = &mut self.bulk_writers else { return };
        let deadline = bulk_writers.deadline();
        while let Some(id) = bulk_writers.next_to_call(progress) {
            woken.extend(self.streams.get_mut(&id).and_then(|state| state.writer.take()));
        }

        if bulk_writers.deadline() != deadline {
            self.schedule.wake(woken);
        }
    }

    fn dispatch_all(&mut self, owner: &dyn Owner, effects: &mut Effects) {
        if self.is_outlived && (self.broken || !self.core.watch_open_streams()) {
            self.is_outlived = false;
            effects.report().is_spent = true;
        }
        if self.broken {
            self.ended(effects);
            return self.call_node(effects);
        }

        loop {
            while let Some(event) = self.core.poll_event() {
                self.handle_event(event, owner, effects);
            }
            if !self.has_served {
                break;
            }
            self.dispatch_services(owner, effects);
        }

        if !self.core.takes_streams() {
            self.note_end(effects);
        }
        if self.core.has_unread() {
            effects.report().unread = self.core.take_unread();
        }
        self.call_node(effects);
    }

    fn handle_event(&mut self, event: Event, owner: &dyn Owner, effects: &mut Effects) {
        if self.services().is_some_and(|services| services.concerns(&event))
            && let Ok((served, core)) = self.served()
        {
            // The task's own reading of the clock can be older than the bytes that it has read since.
            served.core.handle_event(core, owner.now(), &event);
            if !matches!(event, Event::OpenUnblocked | Event::Closed) {
                return;
            }
        }

        match event {
            Event::Open => {
                self.opened = true;
                self.phase.wake_into(&mut effects.woken);
                if let Some(call) = &mut self.node {
                    call.has_opened = true;
                }
                self.take_inbound(owner, effects);
            }
            Event::Incoming => self.take_inbound(owner, effects),
            Event::Negotiated { id } => {
                if self.streams.get(&id).is_some_and(StreamState::is_awaited) {
                    self.schedule.readied();
                }
                self.stream_event(id, |state| state.wake_all(&mut effects.woken));
            }
            Event::Refused { id, reason } => {
                // The result may be requested later.
                let state = self.stream_state(id);
                state.refused = Some(reason);
                state.wake_all(&mut effects.woken);
            }
            Event::Readable { id } => {
                if let Some(state) = self.streams.get_mut(&id) {
                    if state.reader.is_some() {
                        self.schedule.readied();
                    }
                    effects.woken.extend(state.reader.take());
                    effects.woken.extend(state.closer.take_if(|_| !self.core.is_open()));
                }
            }
            Event::Writable { id } => self.stream_event(id, |state| state.wake_writers(&mut effects.woken)),
            Event::OpenUnblocked => {
                self.opening.wake_into(&mut effects.woken);
                self.wake_line(Line::Open, effects);
            }
            Event::Ready | Event::HandshakeReadable => self.phase.wake_into(&mut effects.woken),
            Event::Closed => self.ended(effects),
            _ => {}
        }
    }

    /// Notes that no more streams can be opened. The connection is not yet open, is being replaced, or is closing.
    fn note_end(&mut self, effects: &mut Effects) {
        if self.opened && !std::mem::replace(&mut self.giving_way, true) {
            self.phase.wake_into(&mut effects.woken);
        }
        if !self.ending && self.core.close_reason().is_some() {
            self.ending = true;
            self.wake_all(effects);
        }
    }

    /// Calls the node, once, if there are messages for it.
    fn call_node(&mut self, effects: &mut Effects) {
        if let Some(call) = &mut self.node
            && !call.called
            && (call.is_last || (!self.broken && self.core.wants_node()))
        {
            call.called = true;
            effects.report().has_messages = true;
        }
    }

    fn stream_event(&mut self, id: StreamId, f: impl FnOnce(&mut StreamState)) {
        if let Some(state) = self.streams.get_mut(&id) {
            f(state);
        }
    }

    /// Routes inbound streams to the services, to the node, or to the connection's own backlog.
    fn take_inbound(&mut self, owner: &dyn Owner, effects: &mut Effects) {
        let handshake = self.core.own_handshake_protocol().cloned();
        while let Some(id) = self.core.accept() {
            let mut stream = self.core.stream(id);
            let protocol = stream.protocol();
            let max_download = owner.max_perf_download().filter(|_| protocol == Some(&perf::PROTOCOL));

            match protocol {
                Some(protocol) if services::PROTOCOLS.contains(protocol) => {
                    if let Ok((served, core)) = self.served() {
                        served.core.accept(core, owner.now(), id);
                    }
                }
                _ if max_download.is_some() => {
                    if let (Ok((served, core)), Some(max)) = (self.served(), max_download) {
                        served.core.accept_perf(core, owner.now(), id, max);
                    }
                }
                _ if self.inbound.len() >= INBOUND_BACKLOG => {
                    if !stream.defer() {
                        stream.reset(codes::stream::RESOURCE_LIMIT);
                        stream.release();
                    }
                }
                // The application makes its handshake on the connection itself, and accepts these streams there.
                Some(protocol) if self.node.is_some() && handshake.as_ref() != Some(protocol) => {
                    effects.report().streams.push((id, protocol.clone()));
                    if owner.refuses_work() {
                        // It is refused, or a machine gets it. Until then, it must not count as the application's.
                        stream.set_tracking(Tracking::Reported);
                    }
                    self.schedule.readied();
                }
                _ => {
                    self.inbound.push_back(id);
                    self.schedule.readied();
                    self.wake_line(Line::Accept, effects);
                }
            }
        }
    }

    fn ended(&mut self, effects: &mut Effects) {
        if !std::mem::replace(&mut self.over, true) {
            self.wake_all(effects);
            effects.woken.extend(self.schedule.take_task());
        }
    }

    fn wake_line(&self, line: Line, effects: &mut Effects) {
        if let Some(turns) = &self.turns {
            turns.wake_line(&line, &mut effects.woken);
        }
    }

    fn wake_all(&mut self, effects: &mut Effects) {
        if let Some(turns) = &self.turns {
            turns.wake_all(&mut effects.woken);
        }
        for list in [&mut self.opening, &mut self.phase] {
            list.wake_into(&mut effects.woken);
        }
        for state in self.streams.values_mut() {
            state.wake_all(&mut effects.woken);
        }
    }
}
