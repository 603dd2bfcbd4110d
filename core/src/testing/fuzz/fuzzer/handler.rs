//! Presents a function that handles messages as a machine.

use alloc::boxed::Box;
use core::{
    fmt,
    ops::{Deref, DerefMut},
};

use bytes::Bytes;

use crate::{
    Instant, PeerId, ProtocolId,
    machine::{Exchange, Failure, Inquiry, Protocol, Question, Reply, Violation},
};

type Handle<S> = Box<dyn FnMut(&mut S, PeerId, Bytes) -> Option<Reply>>;

/// The machine of [`Fuzzer::handler`](super::Fuzzer::handler). It dereferences to the handler's state.
pub struct Handler<S> {
    pub(super) state: S,
    pub(super) handle: Handle<S>,
}

impl<S> Deref for Handler<S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.state
    }
}

impl<S> DerefMut for Handler<S> {
    fn deref_mut(&mut self) -> &mut S {
        &mut self.state
    }
}

impl<S: fmt::Debug> fmt::Debug for Handler<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.state.fmt(f)
    }
}

impl<S> Protocol for Handler<S> {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        const { &[ProtocolId::from_static("/test/handler/1")] }
    }
}

impl<S> Exchange for Handler<S> {
    fn poll_question(&mut self, _: Instant) -> Option<Question> {
        None
    }

    fn handle_answer(&mut self, _: Instant, _: u64, _: Result<Bytes, Failure>) -> Result<(), Violation> {
        Ok(())
    }

    fn handle_question(&mut self, _: Instant, from: &PeerId, _: Inquiry, message: Bytes) -> Result<Reply, Violation> {
        (self.handle)(&mut self.state, *from, message).ok_or(Violation)
    }
}
