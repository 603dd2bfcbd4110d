//! Presents a function that handles messages as a machine.

use alloc::{boxed::Box, format};
use core::{
    fmt,
    ops::{Deref, DerefMut},
};

use bytes::Bytes;

use crate::{
    Instant, PeerId, ProtocolId,
    machine::{Exchange, Failure, Inquiry, Limits, Protocol, Question, Reply, Violation},
    requests::{RequestOptions, compatible},
    testing::fuzz::world::Cause,
};

type Handle<S> = Box<dyn FnMut(&mut S, PeerId, Bytes) -> Option<Reply>>;

/// The kind of requests that a handler serves on a real node, which decides its limits.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Wire {
    Bytes,
    #[cfg_attr(not(feature = "typed"), allow(dead_code, reason = "only typed handlers have it"))]
    Typed,
}

/// The machine of [`Fuzzer::handler`](super::Fuzzer::handler). It dereferences to the handler's state.
pub struct Handler<S> {
    state: S,
    handle: Handle<S>,
    wire: Wire,
    pub(super) max_response_len: usize,
}

impl<S> Handler<S> {
    pub(super) fn with_wire(wire: Wire, state: S, handle: Handle<S>) -> Self {
        let max_response_len = match wire {
            Wire::Bytes => RequestOptions::default().config.max_message_len,
            Wire::Typed => compatible::MAX_RESPONSE_LEN,
        };
        Self { state, handle, wire, max_response_len }
    }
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

    fn limits(&self) -> Limits {
        match self.wire {
            Wire::Bytes => Limits::default(),
            Wire::Typed => {
                Limits { max_message_len: RequestOptions::default().config.max_message_len, ..Limits::default() }
            }
        }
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
        let reply = (self.handle)(&mut self.state, *from, message).ok_or(Violation)?;
        if let Reply::Now(response) = &reply
            && response.len() > self.max_response_len
        {
            let (len, max) = (response.len(), self.max_response_len);
            let advice = "if your nodes have another limit, set `Fuzzer::max_response_len`";
            Cause::broken(
                "the response is too long to send",
                format!("{len} bytes, and the limit is {max} ({advice})"),
            );
        }
        // Edits quote a typed response from its value, so peers need not read it.
        Ok(if self.wire == Wire::Typed { Reply::Never } else { reply })
    }
}
