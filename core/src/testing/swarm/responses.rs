//! The responses of one node of a swarm, on their way through its uplink.

use alloc::collections::VecDeque;

use super::network::{Due, End, Network, Packet};
use crate::machine::{Exchange, Inquiry};

/// Responses below the length of one frame do not wait for longer ones.
const LONG: usize = 16 * 1024;

#[derive(Default)]
pub(super) struct Responses {
    /// The links with long responses, in the order of their turns. No queue is empty.
    turns: VecDeque<(End, VecDeque<Packet>)>,
    /// The response on the uplink, unless its link was cut.
    leaving: Option<(End, u64)>,
    /// Whether an `Uploaded` is on the agenda.
    is_busy: bool,
}

impl Responses {
    pub(super) fn send(&mut self, net: &mut Network, machine: &mut impl Exchange, from: End, packet: Packet) {
        if net.nodes[from.0].uplink.is_none() || (net.size)(&packet.message) < LONG {
            machine.handle_sent(net.now, Inquiry(packet.exchange));
            return net.send_ahead(from, packet);
        }
        match self.turns.iter_mut().find(|(end, _)| *end == from) {
            Some((_, queue)) => queue.push_back(packet),
            None => self.turns.push_back((from, [packet].into())),
        }
        if !self.is_busy {
            self.next(net, machine);
        }
    }

    /// Ends the current upload, and begins the next.
    pub(super) fn next(&mut self, net: &mut Network, machine: &mut impl Exchange) {
        if let Some((_, exchange)) = self.leaving.take() {
            machine.handle_sent(net.now, Inquiry(exchange));
        }
        self.is_busy = !self.turns.is_empty();
        let Some((from, mut queue)) = self.turns.pop_front() else { return };
        let packet = queue.pop_front().expect("no queue is empty");
        if !queue.is_empty() {
            self.turns.push_back((from, queue));
        }
        self.leaving = Some((from, packet.exchange));
        let time = net.upload(from.0, &packet.message);
        net.schedule(time, Due::Uploaded(from.0));
        net.send_after(time, from, packet);
    }

    /// Drops the responses for a link that was cut.
    pub(super) fn cut(&mut self, net: &Network, machine: &mut impl Exchange, link: End) {
        let queued = self.turns.iter().position(|(end, _)| *end == link).and_then(|index| self.turns.remove(index));
        let queued = queued.into_iter().flat_map(|(_, queue)| queue).map(|packet| packet.exchange);
        let leaving = self.leaving.take_if(|(end, _)| *end == link).map(|(_, exchange)| exchange);
        queued.chain(leaving).for_each(|exchange| machine.handle_sent(net.now, Inquiry(exchange)));
    }
}
