//! Runs an [`Exchange`] as dialogues of two messages.

use core::mem;

use bytes::Bytes;

use super::{
    conversation::Framing,
    dialogues::Dialogues,
    form::{Context, Form, Input},
};
use crate::{
    Instant, PeerId, ProtocolId,
    collections::OrdMap,
    connection::{Priority, Tracking},
    machine::{
        Dialogue, DialogueId, Exchange, Failure, InboundLimits, Inquiry, Opening, Protocol, Reply, Step, Violation,
    },
    stream_id::StreamId,
};

#[derive(Default)]
pub(super) struct Exchanges {
    dialogues: Dialogues,
    /// One for each running dialogue.
    states: OrdMap<DialogueId, State>,
}

/// The asking end passes through the first three states, the answering end through the next three.
enum State {
    Asking(u64, Bytes),
    Finishing(u64),
    AwaitingResponse(u64),
    AwaitingRequest(PeerId),
    Replying(PeerId, Reply),
    Sending,
    Refusing,
    Done,
}

impl State {
    fn replying(machine: &impl Exchange, id: DialogueId, to: PeerId, reply: Reply) -> Self {
        match reply {
            Reply::Never if machine.is_refused(Inquiry(id.0)) => Self::Refusing,
            reply => Self::Replying(to, reply),
        }
    }
}

/// Presents an exchange as a [`Dialogue`].
struct Adapter<'a, M> {
    machine: &'a mut M,
    states: &'a mut OrdMap<DialogueId, State>,
}

impl<M: Exchange> Form<M> for Exchanges {
    fn handle(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, input: Input) {
        self.dialogues.framing = Framing::of(machine);
        self.dialogues.handle(cx, &mut Adapter { machine, states: &mut self.states }, input);
    }

    fn handle_ready(&mut self, machine: &mut M, stream: StreamId) -> bool {
        self.dialogues.handle_ready(&mut Adapter { machine, states: &mut self.states }, stream)
    }

    fn drive(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M) {
        self.dialogues.framing = Framing::of(machine);
        self.dialogues.drive(cx, &mut Adapter { machine, states: &mut self.states });
    }

    fn backlog(&self, _: &M) -> usize {
        self.dialogues.unsent_responses()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        Form::<Adapter<'_, M>>::poll_timeout(&self.dialogues)
    }

    #[cfg(feature = "fuzzer")]
    fn has_length_prefix(&self, machine: &M) -> bool {
        machine.has_length_prefix()
    }
}

/// Only the methods that [`Dialogues`] uses. The carrier calls the others on the machine itself.
impl<M: Exchange> Protocol for Adapter<'_, M> {
    type Event = M::Event;

    fn protocols(&self) -> &[ProtocolId] {
        self.machine.protocols()
    }

    fn is_best_effort(&self) -> bool {
        self.machine.is_best_effort()
    }

    fn tracking(&self) -> Tracking {
        self.machine.tracking()
    }

    fn priority(&self) -> Priority {
        self.machine.priority()
    }

    fn inbound_limits(&self) -> InboundLimits {
        self.machine.inbound_limits()
    }

    fn poll_event(&mut self) -> Option<M::Event> {
        self.machine.poll_event()
    }
}

impl<M: Exchange> Dialogue for Adapter<'_, M> {
    fn poll_open(&mut self, now: Instant, id: DialogueId) -> Option<Opening> {
        let request = self.machine.poll_question(now)?;
        self.states.insert(id, State::Asking(request.id, request.body));
        Some(Opening { to: request.to, timeout: request.timeout })
    }

    fn handle_inbound(&mut self, _: Instant, id: DialogueId, from: &PeerId, _: &ProtocolId) {
        self.states.insert(id, State::AwaitingRequest(*from));
    }

    fn poll_step(&mut self, _: Instant, id: DialogueId) -> Step {
        let Some(state) = self.states.get_mut(&id) else { return Step::Reset };
        let (next, step) = match state {
            State::Asking(request, body) => (State::Finishing(*request), Step::Send(mem::take(body))),
            State::Finishing(request) => (State::AwaitingResponse(*request), Step::Finish),
            State::Replying(from, Reply::Now(response)) if self.machine.limits().reuse_inbound => {
                (State::AwaitingRequest(*from), Step::Send(mem::take(response)))
            }
            State::Replying(from, Reply::Never) if self.machine.limits().reuse_inbound => {
                (State::AwaitingRequest(*from), Step::Receive)
            }
            State::Replying(_, Reply::Now(response)) => (State::Sending, Step::Send(mem::take(response))),
            State::AwaitingResponse(_) | State::AwaitingRequest(_) => return Step::Receive,
            State::Replying(_, Reply::Later) => return Step::Wait,
            State::Replying(_, Reply::Never) | State::Sending | State::Done => return Step::Close,
            State::Refusing => return Step::Reset,
        };
        *state = next;
        step
    }

    fn handle_message(&mut self, now: Instant, id: DialogueId, message: Bytes) -> Result<(), Violation> {
        let Some(state) = self.states.get_mut(&id) else { return Ok(()) };
        match mem::replace(state, State::Done) {
            State::AwaitingResponse(request) => self.machine.handle_answer(now, request, Ok(message))?,
            State::AwaitingRequest(from) => {
                let reply = self.machine.handle_question(now, &from, Inquiry(id.0), message)?;
                *state = State::replying(self.machine, id, from, reply);
            }
            _ => {}
        }
        Ok(())
    }

    fn poll_dialogue(&mut self) -> Option<DialogueId> {
        let (Inquiry(id), reply) = self.machine.poll_reply()?;
        if let Some(&State::Replying(to, Reply::Later)) = self.states.get(&DialogueId(id)) {
            self.states.insert(DialogueId(id), State::replying(self.machine, DialogueId(id), to, reply));
        }
        Some(DialogueId(id))
    }

    fn handle_ended(&mut self, now: Instant, id: DialogueId, outcome: Result<(), Failure>) {
        let Some(state) = self.states.remove(&id) else { return };
        if matches!(state, State::Sending | State::Replying(_, Reply::Now(_))) {
            self.machine.handle_sent(now, Inquiry(id.0));
        }
        let Err(failure) = outcome else { return };
        match state {
            State::Asking(request, _) | State::Finishing(request) | State::AwaitingResponse(request) => {
                let _ = self.machine.handle_answer(now, request, Err(failure));
            }
            State::Replying(_, Reply::Later) => self.machine.handle_abandoned(now, Inquiry(id.0)),
            _ => {}
        }
    }
}
