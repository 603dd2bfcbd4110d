//! What happens without a step: peers answer dials, accept streams and read, and the partner's messages pass.

use super::{
    PARTNER, Partner, World,
    cause::Cause,
    log::{Line, Who},
    side::{MIN_COST, Side},
    step::{Change, Manner},
};
use crate::{
    ProtocolId,
    machine::{Failure, Status},
    stream_id::StreamId,
    testing::fuzz::scripted_node::{PEERS, ScriptedStream, WINDOW, peer_of},
};

/// The cost of the output since the last step.
#[derive(Default)]
struct Costs {
    events: usize,
    machine: usize,
    partner: usize,
}

impl World<'_> {
    /// Drives the machine until it rests, while the peers do nothing.
    #[cfg(feature = "testing")]
    pub(crate) fn settle(&mut self) {
        self.main.settle(self.now, self.log);
        self.main.node.released.clear();
    }

    /// Lets the peers read until the output ends. After [`Step::Read`](super::Step::Read) it cannot be split.
    #[cfg(feature = "testing")]
    pub(crate) fn drain(&mut self) {
        self.settle();
        self.note(Line::new(Who::Other, "the peers accept all streams and read all output"));
        self.exchange(false);
    }

    /// Runs until nothing happens without input or time, and checks the user's invariants.
    pub(crate) fn flow(&mut self) {
        self.exchange(true);
        // An invariant that visits a growing table would make the repetitions take quadratic time.
        if self.log.is_repeating() {
            return;
        }
        self.main.subject.check_invariant();
        self.partner.iter_mut().for_each(|partner| partner.side.subject.check_invariant());
    }

    fn exchange(&mut self, is_scripted: bool) {
        let (mut costs, mut passes) = (Costs::default(), 0);
        loop {
            let before = costs.events + costs.machine + costs.partner;
            self.main.settle(self.now, self.log);
            if !self.is_busy {
                costs.events += MIN_COST * self.main.subject.take_events(self.now, &mut self.main.node);
            }
            costs.machine += self.serve_machine(is_scripted);
            if is_scripted {
                costs.machine += MIN_COST * self.answer_dials();
                self.serve_partner(&mut costs);
            }
            let total = costs.events + costs.machine + costs.partner;
            passes += 1;
            if total == before {
                return;
            } else if total.max(passes * WINDOW) > self.max_output {
                self.log.add_work(total / WINDOW);
                costs.fail();
            }
        }
    }

    fn answer_dials(&mut self) -> usize {
        let mut count = 0;
        for peer in 0..PEERS {
            let is_dialed = |side: &Side<'_>| side.node.status[peer] == Status::Connecting;
            let has_dialed = self.partner.as_ref().is_some_and(|partner| is_dialed(&partner.side));
            if (is_dialed(&self.main) || has_dialed && self.main.node.connection(peer).is_none())
                && matches!(self.manners[peer], Manner::Prompt | Manner::NotReading)
            {
                self.change(peer, Change::Connect, false);
                count += 1;
            }
        }
        count + self.mirror_connection()
    }

    /// Gives the partner the connection that the machine has to it. Returns the number of changes.
    fn mirror_connection(&mut self) -> usize {
        let connection = self.main.node.connection(PARTNER);
        let Some(partner) = self.partner.as_mut().filter(|it| it.side.node.connection(PARTNER) != connection) else {
            return 0;
        };
        partner.side.connect(PARTNER, connection);
        1
    }

    /// Accepts and reads the streams of the machine. Returns the cost.
    fn serve_machine(&mut self, splits: bool) -> usize {
        let mut cost = MIN_COST * self.mirror_connection();
        let Self { main, partner, manners, mutator, log, now, .. } = self;
        cost += MIN_COST
            * main.negotiate(|id, proposals| match (peer_of(id.connection), partner.as_mut()) {
                (peer, _) if manners[peer] == Manner::Silent => None,
                (PARTNER, Some(partner)) => Some(propose(id, proposals, &mut partner.side)),
                (peer, _) => proposals.get(peer % proposals.len().max(1)).cloned().map(Ok),
            });
        let is_read = |id: StreamId| {
            manners[peer_of(id.connection)] != Manner::NotReading
                && partner.as_ref().is_none_or(|partner| has_room(&partner.side, id))
        };
        for output in main.read(splits, is_read) {
            cost += output.cost;
            let peer = peer_of(output.stream.connection);
            let text = ["sends peer 0 on", "sends peer 1 on", "sends peer 2 on", "sends peer 3 on"][peer];
            for message in &output.messages {
                log.reaction(*now, Line::new(Who::Machine, text).on(output.stream).bytes(message));
                mutator.sent.push(message);
            }
            if let (PARTNER, Some(partner)) = (peer, partner.as_mut()) {
                partner.to_partner.carry(*now, output, &mut partner.side, mutator, log);
            }
        }
        cost
    }

    fn serve_partner(&mut self, costs: &mut Costs) {
        let Self { main, partner, mutator, log, now, .. } = self;
        let Some(Partner { side, to_machine, .. }) = partner.as_deref_mut() else { return };
        let status = side.node.status[PARTNER];
        side.settle(*now, log);
        costs.events += MIN_COST * side.subject.take_events(*now, &mut side.node);
        let has_dialed = side.node.status[PARTNER] != status;
        let opened = side.negotiate(|id, proposals| Some(propose(id, proposals, main)));
        costs.partner += MIN_COST * (opened + usize::from(has_dialed));
        for output in side.read(true, |id| has_room(main, id)) {
            costs.partner += output.cost;
            for message in &output.messages {
                log.reaction(*now, Line::new(Who::Partner, "sends on").on(output.stream).bytes(message));
                mutator.received.push(message);
            }
            to_machine.carry(*now, output, main, mutator, log);
        }
    }
}

/// Opens the other end of a stream, under the same id.
fn propose(id: StreamId, proposals: &[ProtocolId], to: &mut Side<'_>) -> Result<ProtocolId, Failure> {
    if to.node.connection(PARTNER) != Some(id.connection) {
        return Err(Failure::Reset);
    }
    let protocol =
        proposals.iter().find(|proposal| to.subject.served().contains(proposal)).ok_or(Failure::Unsupported)?;
    to.node.streams.insert(id, ScriptedStream { protocol: Some(protocol.clone()), ..ScriptedStream::default() });
    to.subject.handle_accepted(to.node.id(PARTNER), id);
    Ok(protocol.clone())
}

fn has_room(side: &Side<'_>, id: StreamId) -> bool {
    side.node.streams.get(&id).is_none_or(|stream| stream.input.len() < WINDOW)
}

impl Costs {
    fn fail(&self) -> ! {
        let is_large = |cost: usize| cost * 16 > self.machine + self.partner;
        let rule = match (is_large(self.machine), is_large(self.partner)) {
            _ if self.events > 4 * (self.machine + self.partner) => "events come without end",
            (true, true) => "the machine and its partner answer each other without end",
            (true, false) => "the machine writes without end",
            (false, _) => "the partner writes without end",
        };
        Cause::broken(rule, "with no further input, and while no time passes (the limit is `Fuzzer::max_output`)")
    }
}
