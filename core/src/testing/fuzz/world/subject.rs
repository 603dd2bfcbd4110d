//! A machine with its carrier and its application, behind an interface without type parameters.

use alloc::boxed::Box;

use crate::{
    Instant, PeerId, ProtocolId,
    machine::{Carrier, Protocol, Transport},
    stream_id::StreamId,
};

type Command<'a, M> = Box<dyn FnMut(&mut M, Instant, &[u8]) + 'a>;
type OnEvent<M> = Box<dyn FnMut(&mut M, Instant, <M as Protocol>::Event)>;
type Inspect<M, T> = Box<dyn FnMut(&M) -> T>;

/// The user's closures, for one run.
pub(crate) struct Hooks<'a, M: Protocol> {
    pub(crate) command: Option<Command<'a, M>>,
    pub(crate) on_event: Option<OnEvent<M>>,
    pub(crate) invariant: Option<Inspect<M, ()>>,
    pub(crate) size: Option<Inspect<M, usize>>,
}

impl<M: Protocol> Default for Hooks<'_, M> {
    fn default() -> Self {
        Self { command: None, on_event: None, invariant: None, size: None }
    }
}

pub(crate) struct Hosted<'a, M: Protocol> {
    pub(crate) carrier: Carrier<M>,
    pub(crate) hooks: Hooks<'a, M>,
}

pub(crate) trait Subject {
    fn protocols(&self) -> &[ProtocolId];
    fn served(&self) -> &[ProtocolId];
    fn has_length_prefix(&self) -> bool;
    fn handle_identified(&mut self, peer: PeerId);
    fn handle_accepted(&mut self, peer: PeerId, stream: StreamId);
    fn handle_ready(&mut self, stream: StreamId);
    fn drive(&mut self, now: Instant, node: &mut dyn Transport) -> bool;
    fn endless_poll(&self) -> Option<&'static str>;
    /// The machine's own deadline.
    fn deadline(&self) -> Option<Instant>;
    /// The deadline of the carrier, which includes the machine's.
    fn poll_timeout(&self) -> Option<Instant>;
    fn has_command(&self) -> bool;
    fn command(&mut self, now: Instant, bytes: &[u8]);
    /// Passes all events to the application, and drops the streams that were handed over. Returns how many.
    fn take_events(&mut self, now: Instant, node: &mut dyn Transport) -> usize;
    fn check_invariant(&mut self);
    fn size(&mut self) -> Option<usize>;
    fn stop(&mut self, now: Instant, node: &mut dyn Transport);
}

impl<M: Protocol> Subject for Hosted<'_, M> {
    fn protocols(&self) -> &[ProtocolId] {
        self.carrier.machine().protocols()
    }

    fn served(&self) -> &[ProtocolId] {
        self.carrier.machine().served()
    }

    fn has_length_prefix(&self) -> bool {
        self.carrier.has_length_prefix()
    }

    fn handle_identified(&mut self, peer: PeerId) {
        self.carrier.handle_identified(peer);
    }

    fn handle_accepted(&mut self, peer: PeerId, stream: StreamId) {
        self.carrier.handle_accepted(peer, stream);
    }

    fn handle_ready(&mut self, stream: StreamId) {
        self.carrier.handle_ready(stream);
    }

    fn drive(&mut self, now: Instant, node: &mut dyn Transport) -> bool {
        self.carrier.drive(now, node)
    }

    fn endless_poll(&self) -> Option<&'static str> {
        self.carrier.endless_poll()
    }

    fn deadline(&self) -> Option<Instant> {
        self.carrier.machine().poll_timeout()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.carrier.poll_timeout()
    }

    fn has_command(&self) -> bool {
        self.hooks.command.is_some()
    }

    fn command(&mut self, now: Instant, bytes: &[u8]) {
        if let Some(command) = &mut self.hooks.command {
            command(self.carrier.machine_mut(), now, bytes);
        }
    }

    fn take_events(&mut self, now: Instant, node: &mut dyn Transport) -> usize {
        let mut count = 0;
        while let Some(event) = self.carrier.poll_event() {
            count += 1;
            if let Some(on_event) = &mut self.hooks.on_event {
                on_event(self.carrier.machine_mut(), now, event);
            }
        }
        while let Some(handover) = self.carrier.poll_handover() {
            count += 1;
            node.release(handover.stream, None);
        }
        count
    }

    fn check_invariant(&mut self) {
        if let Some(invariant) = &mut self.hooks.invariant {
            invariant(self.carrier.machine());
        }
    }

    fn size(&mut self) -> Option<usize> {
        self.hooks.size.as_mut().map(|size| size(self.carrier.machine()))
    }

    fn stop(&mut self, now: Instant, node: &mut dyn Transport) {
        self.carrier.stop(now, node);
    }
}
