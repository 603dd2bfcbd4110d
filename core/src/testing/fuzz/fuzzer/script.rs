//! Turns the fuzzer's bytes into steps.

use alloc::vec::Vec;
use core::{iter, time::Duration};

use crate::{
    Seed,
    testing::fuzz::{
        input::Input,
        scripted_node::PEERS,
        world::{Change, Edit, EditKind, Fault, Manner, Message, Route, Step, Tamper, World, position},
    },
};

/// Enough to overflow a counter of 8 bits.
const BURST: usize = 300;
/// Times that a run with limits takes the steps, each time with other limits. There are hundreds to try in each field.
const LIMIT_ROUNDS: usize = 2;
/// One message in so many gets no limit, so that it can create what later ones refer to.
const PLAIN_PERIOD: u64 = 5;

/// Each input has its own mix of steps, because one mix for all rarely gets deep (Groce and others, "Swarm Testing").
pub(super) struct Script<'a> {
    input: Input<'a>,
    /// Whether the peers only send messages.
    is_calm: bool,
    /// Of 8 messages, how many are mutated.
    mutations: usize,
    /// Of 8 messages, how many follow the order of the samples.
    order: usize,
    /// Of 8 steps, how many are for the partner.
    partnered: usize,
    peer: usize,
    /// The next sample of each peer.
    cursors: [usize; PEERS],
    has_begun: bool,
}

impl<'a> Script<'a> {
    pub(super) fn new(data: &'a [u8], has_only_messages: bool) -> Self {
        let mut input = Input::new(data);
        let [mutations, order, partnered, calm] = [0, 2, 4, 6].map({
            let mix = usize::from(input.byte());
            move |shift| (mix >> shift) % 4
        });
        Self {
            input,
            is_calm: has_only_messages || calm == 0,
            mutations: [1, 3, 5, 7][mutations],
            order: [0, 2, 5, 7][order],
            partnered: [2, 4, 7, 7][partnered],
            peer: 0,
            cursors: [0; PEERS],
            has_begun: false,
        }
    }

    pub(super) fn next(&mut self, world: &World<'_>) -> Option<Step> {
        if !core::mem::replace(&mut self.has_begun, true) && world.partner.is_some() {
            self.peer = 1;
            return Some(Step::Change { peer: 0, change: Change::Connect, is_event_lost: false });
        }
        while !self.input.is_empty() {
            if let Some(step) = self.step(world) {
                return Some(step);
            }
        }
        None
    }

    fn step(&mut self, world: &World<'_>) -> Option<Step> {
        let input = &mut self.input;
        if let Some(partner) = &world.partner
            && input.below(8) < self.partnered
        {
            return match input.below(8) {
                0..=2 => partner.side.subject.has_command().then(|| self.command(world, true)),
                3 => world.main.subject.has_command().then(|| self.command(world, false)),
                4 => Some(wait(input)),
                _ => Some(Step::Tamper(tamper(input))),
            };
        }
        match input.below(32) {
            0..=17 => Some(Step::Send(self.message(world))),
            18..=21 => world.main.subject.has_command().then(|| self.command(world, false)),
            22 => Some(wait(input)),
            _ if self.is_calm => None,
            23 => Some(wait(input)),
            24 => {
                let manners = [Manner::Prompt, Manner::Prompt, Manner::NotReading, Manner::Silent, Manner::Unreachable];
                Some(Step::Behave { peer: input.below(PEERS), manner: manners[input.below(manners.len())] })
            }
            25 => Some([Step::Hurry, Step::Hurry, Step::Busy(true), Step::Busy(false)][input.below(4)].clone()),
            26 => {
                self.cursors[self.peer] = 0;
                let change = if input.bool() { Change::Connect } else { Change::Leave };
                Some(Step::Change { peer: self.peer, change, is_event_lost: false })
            }
            // The steps of `any_machine` on connections and streams. Here peers read whole messages by themselves.
            kind => Step::decode([0, 0, 1, 9, 9][kind - 27], input, &world.main.node, &[])
                .filter(|step| !matches!(step, Step::Read { .. })),
        }
    }

    fn command(&mut self, world: &World<'_>, is_for_partner: bool) -> Step {
        let len = self.input.below(20);
        let bytes = if len < 16 { self.input.bytes(len).to_vec() } else { self.body(world) };
        Step::Command { is_for_partner, bytes }
    }

    fn message(&mut self, world: &World<'_>) -> Message {
        let [who, how, extra] = self.input.array().map(usize::from);
        if who % 8 == 7 {
            self.peer = who / 8 % PEERS;
        }
        let mut asked = (0..PEERS).map(|offset| (self.peer + offset) % PEERS);
        let asked = asked.find(|peer| world.main.awaited(*peer, true).next().is_some());
        let (peer, route) = match asked {
            Some(peer) if how % 16 < 10 || world.main.subject.served().is_empty() => {
                (peer, Route::Reply { is_newest: how % 4 != 3 })
            }
            _ => (self.peer, if how % 16 == 15 { Route::New } else { Route::Own }),
        };
        let bytes = self.body(world);
        Message {
            peer,
            route,
            protocol: who / 32,
            is_repaired: how / 16 != 14,
            is_last: how / 16 == 15 && !self.is_calm,
            times: if extra >= 253 && bytes.len() < 1024 { BURST } else { 1 },
            counter_at: extra % bytes.len().max(1),
            bytes,
            edits: Vec::new(),
        }
    }

    fn body(&mut self, world: &World<'_>) -> Vec<u8> {
        if world.mutator.format.values.is_some() {
            let len = [8, 8, 16, 16, 16, 32, 32, 128][self.input.below(8)];
            return self.input.bytes(len).to_vec();
        }

        let (input, mutator, cursor) = (&mut self.input, &world.mutator, &mut self.cursors[self.peer]);
        let samples = &mutator.format.samples;
        let known = if !samples.is_empty() && input.below(8) < self.order {
            *cursor += 1;
            Some(&samples[(*cursor - 1) % samples.len()][..])
        } else {
            match input.below(8) {
                0 => None,
                1 if samples.is_empty() => None,
                2 | 3 if samples.is_empty() && !mutator.format.dictionary.is_empty() => None,
                // The reply to a challenge often looks like it.
                4 => mutator.sent.get(0).or_else(|| mutator.known(input)),
                _ => mutator.known(input),
            }
        };
        let Some(mut message) = known.map(<[u8]>::to_vec) else { return invent(world, input) };
        if input.below(8) < self.mutations {
            mutator.mutate(&mut message, input);
        }
        message
    }
}

/// Returns the steps with edits in their messages.
///
/// The edits are derived from each message, and take no bytes of the input. So saved inputs keep their steps.
pub(super) fn with_edits(steps: &[Step], is_typed: bool) -> Vec<Step> {
    let mut steps = steps.to_vec();
    for (index, step) in steps.iter_mut().enumerate() {
        let Step::Send(message) = step else { continue };
        let mut random = seed_of(index, message).public_stream();

        let mut one_of = |counts: [usize; 4]| counts[(random.next_u64() % 4) as usize];
        let counts =
            if is_typed { [1, one_of([0, 1, 3, 8]), one_of([0, 1, 2, 5])] } else { [0, 0, one_of([0, 1, 1, 1])] };
        let kinds = [EditKind::Template, EditKind::Vary, EditKind::Quote].into_iter().zip(counts);
        for kind in kinds.flat_map(|(kind, count)| iter::repeat_n(kind, count)) {
            let mut choices = [0; 16];
            random.fill(&mut choices);
            message.edits.push(Edit { kind, choices });
        }
    }
    steps
}

/// Returns the steps with a limit that people write in most of their typed messages.
///
/// It is a run of its own, so that the earlier runs of a stored seed stay as they are.
pub(super) fn with_limits(steps: &[Step]) -> Vec<Step> {
    let mut steps: Vec<_> = steps.iter().cycle().take(LIMIT_ROUNDS * steps.len()).cloned().collect();
    for (index, step) in steps.iter_mut().enumerate() {
        let Step::Send(message) = step else { continue };
        let mut random = seed_of(index, message).child("limits").public_stream();
        // The earlier runs have had the bursts, which would be slow with long messages.
        message.times = 1;
        if !random.next_u64().is_multiple_of(PLAIN_PERIOD) {
            let mut choices = [0; 16];
            random.fill(&mut choices);
            message.edits.push(Edit { kind: EditKind::Limit, choices });
        }
    }
    steps
}

/// Derives the randomness of a message's edits from the message and its index among the steps.
fn seed_of(index: usize, message: &Message) -> Seed {
    let mut key = [0; 32];
    let header = [index, message.counter_at, message.protocol].map(|number| number as u8);
    for (at, byte) in header.iter().chain(&message.bytes).enumerate() {
        key[at % 32] ^= byte;
    }
    Seed::from_bytes(key)
}

/// Makes a message from words and from bytes of the input, which libFuzzer can steer by the comparisons that it sees.
fn invent(world: &World<'_>, input: &mut Input<'_>) -> Vec<u8> {
    let (mut message, has_words) = (Vec::new(), !world.mutator.format.dictionary.is_empty());
    for part in 0..1 + input.below(4) {
        match input.below(8) {
            kind if has_words && kind < [7, 3][part.min(1)] => message.extend_from_slice(world.mutator.word(input)),
            // Kinds, counts and ids are usually small.
            0..=4 => message.push(input.byte() % 8),
            kind => {
                let len = position(input, if kind == 7 { 64 } else { 10 });
                message.extend_from_slice(input.bytes(len));
            }
        }
    }
    message
}

fn wait(input: &mut Input<'_>) -> Step {
    let millis = [1, 20, 100, 500, 1000, 2000, 10_000, 60_000][input.below(8)] * (1 + input.below(8) as u64);
    Step::Wait { time: Duration::from_millis(millis), is_late: input.below(4) == 3 }
}

fn tamper(input: &mut Input<'_>) -> Tamper {
    let fault = match input.below(8) {
        0 => Fault::Drop,
        1 => Fault::Repeat,
        2 => Fault::Delay,
        3 => Fault::Replay(input.below(16)),
        _ => Fault::Mutate(input.bytes(16).to_vec()),
    };
    Tamper { is_to_partner: input.bool(), skip: [0, 0, 0, 1, 1, 2, 3, 5][input.below(8)], fault }
}
