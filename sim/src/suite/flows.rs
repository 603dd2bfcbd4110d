//! Checks the messages that channels deliver against those that were sent.

use std::collections::{BTreeMap, BTreeSet};

use septa_core::{PeerId, channel::Epoch};

use super::label::Label;
use crate::Referee;

const CONTENT: &str = "a message arrives unchanged, from its sender and at its receiver";
const ORDER: &str = "messages arrive at most once, and in order within one epoch";
const GAPS: &str = "within one epoch no message is missing";
const CANCELLED: &str = "a cancelled or refused message does not arrive";
const LOST: &str = "only real losses are reported, once per connection";

/// The sender, its life, and the receiver.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct FlowId {
    pub(super) place: u32,
    pub(super) life: u32,
    pub(super) to: PeerId,
}

/// All flows of a run.
#[derive(Debug, Default)]
pub(super) struct Flows(BTreeMap<FlowId, Flow>);

/// The messages from one life of a node to one peer.
#[derive(Debug)]
pub(super) struct Flow {
    from: PeerId,
    /// Indexed by message number.
    states: Vec<SendState>,
    /// One more than the highest received number.
    next: usize,
    /// The first and last received number in each epoch of each life of the receiver.
    spans: BTreeMap<(u32, Epoch), (usize, usize)>,
    pub(super) received: u64,
    /// The epochs for which a loss was reported.
    lost: BTreeSet<Epoch>,
}

/// The state of a message at its sender.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SendState {
    Pending,
    Sent,
    NotSent,
}

impl Flows {
    /// Takes the next number.
    pub(super) fn begin(&mut self, id: FlowId, from: PeerId) -> usize {
        let flow = self.0.entry(id).or_insert_with(|| Flow::new(from));
        flow.states.push(SendState::Pending);
        flow.states.len() - 1
    }

    /// Records whether the channel accepted the message.
    pub(super) fn end(&mut self, id: FlowId, number: usize, is_sent: bool) {
        let place = self.0.get_mut(&id).and_then(|flow| flow.states.get_mut(number));
        place.into_iter().for_each(|place| *place = if is_sent { SendState::Sent } else { SendState::NotSent });
    }

    /// Checks a message that a life of `to` received. Returns true if the flow has just changed its connection.
    pub(super) fn receive(
        &mut self,
        (to, life): (PeerId, u32),
        from: PeerId,
        epoch: Epoch,
        body: &[u8],
        referee: &Referee,
    ) -> bool {
        let Some((id, number)) = read(body, to) else {
            referee.blame(CONTENT, format!("{} bytes from {from} to {to}", body.len()));
            return false;
        };
        let Some(flow) = self.0.get_mut(&id).filter(|flow| flow.from == from && number < flow.states.len()) else {
            referee.blame(CONTENT, format!("number {number} of {id:?} came from {from}"));
            return false;
        };
        let is_new = !flow.spans.is_empty() && !flow.spans.contains_key(&(life, epoch));
        if let Err((invariant, why)) = flow.receive(number, (life, epoch)) {
            referee.blame(invariant, format!("number {number} of {id:?} in epoch {epoch}: {why}"));
        }
        is_new
    }

    /// Checks a loss that was reported to the sender.
    pub(super) fn lose(&mut self, id: FlowId, epoch: Epoch, referee: &Referee) {
        let Some(flow) = self.0.get_mut(&id) else {
            return referee.blame(LOST, format!("{id:?}, of which nothing was sent"));
        };
        if !flow.lost.insert(epoch) {
            referee.blame(LOST, format!("{id:?} in epoch {epoch}, twice"));
        }
    }

    pub(super) fn of(&self, id: FlowId) -> Option<&Flow> {
        self.0.get(&id)
    }

    /// Returns the numbers of sent messages and reported losses of one life of a node.
    pub(super) fn sums(&self, place: u32, life: u32) -> (u64, u64) {
        let flows = self.0.iter().filter(|(id, _)| (id.place, id.life) == (place, life));
        flows.fold((0, 0), |(sent, lost), (_, flow)| (sent + flow.sent(), lost + flow.lost.len() as u64))
    }
}

impl Flow {
    fn new(from: PeerId) -> Self {
        Self { from, states: Vec::new(), next: 0, spans: BTreeMap::new(), received: 0, lost: BTreeSet::new() }
    }

    fn receive(&mut self, number: usize, epoch: (u32, Epoch)) -> Result<(), (&'static str, String)> {
        if self.states[number] != SendState::Sent {
            return Err((CANCELLED, format!("it is {:?}", self.states[number])));
        }
        if self.states[self.next.min(number)..number].contains(&SendState::Pending) {
            return Err((ORDER, "an earlier send is still pending".to_owned()));
        }
        // A sender uses one stream at a time. But after a simultaneous dial the losing connection may be slower, and
        // its last messages then arrive after the first ones of the winner.
        let is_within = |(first, last): (usize, usize)| (first..=last).contains(&number);
        if let Some((other, span)) = self.spans.iter().find(|(_, span)| is_within(**span)) {
            return Err((ORDER, format!("{span:?} had come in epoch {}", other.1)));
        }
        if let Some((_, last)) = self.spans.get(&epoch).copied() {
            if number < last {
                return Err((ORDER, format!("{last} had come")));
            }
            let missing = self.states[last + 1..number].iter().filter(|state| **state == SendState::Sent).count();
            if missing > 0 {
                return Err((GAPS, format!("{missing} are missing after {last}")));
            }
        }
        self.spans.entry(epoch).or_insert((number, number)).1 = number;
        self.next = self.next.max(number + 1);
        self.received += 1;
        Ok(())
    }

    fn sent(&self) -> u64 {
        self.states.iter().filter(|state| **state == SendState::Sent).count() as u64
    }

    /// Checks that no send is pending, the last message has arrived, and no more losses were reported than occurred.
    pub(super) fn is_at_rest(&self) -> Result<(), String> {
        if self.states.contains(&SendState::Pending) {
            return Err("a send is still pending".to_owned());
        }
        let last = self.states.iter().rposition(|state| *state == SendState::Sent);
        if last.is_some_and(|last| last + 1 != self.next) {
            return Err(format!("{last:?} was sent last, but the receiver still expects {}", self.next));
        }
        match self.sent().checked_sub(self.received) {
            Some(missing) if self.lost.len() as u64 <= missing => Ok(()),
            _ => Err(format!("{} sent, {} received, {} lost", self.sent(), self.received, self.lost.len())),
        }
    }
}

/// Encodes a message of `length` bytes, or of the minimum length if that is more.
pub(super) fn write(id: FlowId, number: usize, length: usize) -> Vec<u8> {
    Label { place: id.place, life: id.life, number: number as u64 }.write(length)
}

fn read(body: &[u8], to: PeerId) -> Option<(FlowId, usize)> {
    let Label { place, life, number } = Label::read(body)?;
    Some((FlowId { place, life, to }, usize::try_from(number).ok()?))
}

#[cfg(test)]
mod tests {
    use septa_core::Identity;

    use super::*;

    /// Receives sent messages, given as number and epoch, and returns the result for the last one.
    fn receive(come: &[(usize, u64)]) -> Result<(), &'static str> {
        let mut flow = Flow::new(Identity::from_ed25519_seed([7; 32]).peer_id());
        flow.states = vec![SendState::Sent; 10];
        let mut last = Ok(());
        for (number, epoch) in come {
            assert_eq!(last, Ok(()), "only the last may be wrong");
            let epoch = (1..*epoch).fold(Epoch::FIRST, |epoch, _| epoch.next());
            last = flow.receive(*number, (0, epoch)).map_err(|(invariant, _)| invariant);
        }
        last
    }

    #[test]
    fn what_is_left_of_a_connection_may_come_behind_the_next_one() {
        assert_eq!(receive(&[(0, 1), (3, 2), (1, 1), (4, 2), (2, 1)]), Ok(()));
    }

    #[test]
    fn a_message_is_not_to_come_twice_nor_out_of_order_nor_with_a_gap_before_it() {
        assert_eq!(receive(&[(0, 1), (0, 1)]), Err(ORDER));
        assert_eq!(receive(&[(0, 1), (0, 2)]), Err(ORDER));
        assert_eq!(receive(&[(1, 1), (0, 1)]), Err(ORDER));
        assert_eq!(receive(&[(0, 1), (1, 1), (2, 2), (1, 2)]), Err(ORDER));
        assert_eq!(receive(&[(0, 1), (2, 1)]), Err(GAPS));
        // The missing message used another connection, so an abandoned connection was used again.
        assert_eq!(receive(&[(0, 1), (1, 2), (2, 1)]), Err(GAPS));
    }
}
