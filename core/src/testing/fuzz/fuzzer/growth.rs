//! Finds memory that grows without bound: it repeats a few steps until the growth stops, or has gone on for too long.

use alloc::{format, vec::Vec};
use core::time::Duration;

use crate::testing::fuzz::{
    input::Input,
    scripted_node::PEERS,
    world::{Cause, Change, Edit, EditKind, Line, Manner, Message, Step, Who, World, catch},
};

pub(super) const RULE: &str = "memory grows without bound";
/// Not a power of two, so that no usual capacity is reached right at the start of a measurement.
const WARM_UP: usize = 9;
/// Longer messages are not repeated: a leak of them would exhaust the real memory.
const MAX_LEN: usize = 1024;
/// Growth of the heap, in bytes, that ends the repetitions early.
const MAX_GROWTH: i64 = 1 << 30;

/// Runs a closure, and returns the bytes that it left allocated and the most that it had allocated.
pub(super) type HeapCounter = dyn Fn(&mut dyn FnMut()) -> (i64, u64);

/// How one repetition differs from the last.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Variation {
    None,
    NewPeers,
    NewBytes,
    NobodyReads,
}

/// The steps that are repeated after those of a run.
#[derive(Clone)]
pub(super) struct Cycle {
    pub(super) steps: Vec<Step>,
    pub(super) variation: Variation,
    /// Growth after this many repetitions is a failure.
    pub(super) limit: usize,
}

impl Cycle {
    /// Splits the beginning of a run into steps that are taken once, and a cycle.
    pub(super) fn cut(steps: &[Step], input: &mut Input<'_>, variation: Variation) -> (Vec<Step>, Self) {
        // A peer that leaves usually frees its queue, which hides that the queue has no limit.
        let is_calm = variation == Variation::NobodyReads || input.bool();
        let kept = steps.iter().filter_map(|step| match step.clone() {
            Step::Send(message) if message.bytes.len() > MAX_LEN => None,
            Step::Command { bytes, .. } | Step::Write { bytes, .. } if bytes.len() > MAX_LEN => None,
            Step::Send(mut message) => {
                message.times = 1;
                Some(Step::Send(message))
            }
            Step::Wait { time, .. } if !is_calm => Some(Step::Wait { time, is_late: true }),
            step @ (Step::Command { .. } | Step::Tamper(_)) => Some(step),
            step => (!is_calm).then_some(step),
        });
        let (start, len) = (input.below(12), 1 + input.below(8));
        let mut once: Vec<_> = kept.take(start + len).collect();
        let steps = once.split_off(once.len().saturating_sub(len));
        once.insert(0, Step::Change { peer: 0, change: Change::Connect, is_event_lost: false });
        (once, Self { steps, variation, limit: 0 })
    }

    /// Returns the number of repetitions after which the growth has stopped.
    pub(super) fn play(&self, world: &mut World<'_>, heap: Option<&HeapCounter>) -> usize {
        let text = match self.variation {
            Variation::None => "all that is repeated",
            Variation::NewPeers => "all that is repeated by new peers",
            Variation::NewBytes => "all that is repeated with a counter in the messages",
            Variation::NobodyReads => "all that is repeated, and no peer reads",
        };
        if self.variation == Variation::NobodyReads {
            world.main.node.window = 0;
            (0..PEERS).for_each(|peer| world.set_manner(peer, Manner::NotReading));
        }
        world.log.action(world.now, Line::new(Who::Other, "from here on:"));
        self.repeat(world, 0);
        world.log.begin_repeats(world.now, Line::new(Who::Other, text));
        (1..WARM_UP).for_each(|number| self.repeat(world, number));
        let mut done = WARM_UP;
        loop {
            // A `Vec` allocates only when its length has doubled.
            let count = if done >= self.limit && heap.is_none() { done / 8 } else { done };
            let before = size(world);
            let (bytes, _) = measure(heap, || (done..done + count).for_each(|number| self.repeat(world, number)));
            let after = size(world);
            let details = if after >= before + count.div_ceil(2) {
                format!("its size went from {before} to {after}")
            } else if bytes >= count as i64 {
                format!("the heap grew by {bytes} bytes")
            } else {
                return done;
            };
            if done >= self.limit || bytes > MAX_GROWTH / 2 {
                let advice = "if a table is meant to hold more entries, raise `Fuzzer::capacity`";
                Cause::broken(RULE, format!("after {done} repetitions, {details} in {count} more ({advice})"));
            }
            done *= 2;
        }
    }

    fn repeat(&self, world: &mut World<'_>, number: usize) {
        world.log.count_repeat();
        for step in &self.steps {
            match step {
                Step::Send(message) if self.variation == Variation::NewBytes => {
                    let is_typed = world.mutator.format.values.is_some();
                    world.play(&Step::Send(with_counter(message.clone(), number, is_typed)));
                }
                step => world.play(step),
            }
        }
        if self.variation == Variation::NewPeers {
            let first = usize::from(world.partner.is_some());
            world.dismiss(first);
            // The stride keeps clear of the machine's own id.
            world.main.node.ids[first..].iter_mut().for_each(|id| *id += 16);
        }
        // Entries that expire are bounded, too.
        world.play(&Step::Wait { time: Duration::from_secs(1), is_late: true });
    }
}

fn with_counter(mut message: Message, number: usize, is_typed: bool) -> Message {
    // Arbitrary bytes would make a text invalid, and the choices of a typed request lead to few texts.
    let counts_in_text = !is_typed && message.counter_at % 2 == 1 && str::from_utf8(&message.bytes).is_ok();
    if !counts_in_text {
        let at = message.counter_at.min(message.bytes.len().saturating_sub(3));
        add_counter(&mut message.bytes[at..], number);
        for edit in message.edits.iter_mut().filter(|edit| edit.kind == EditKind::Vary) {
            add_counter(&mut edit.choices[message.counter_at % 8..], number);
        }
    }
    if is_typed || counts_in_text {
        message.edits.push(Edit::count(message.counter_at, number));
    }
    message
}

fn add_counter(bytes: &mut [u8], number: usize) {
    for (byte, mask) in bytes.iter_mut().zip(number.to_le_bytes()) {
        *byte ^= mask;
    }
}

fn size(world: &mut World<'_>) -> usize {
    let of_partner = world.partner.as_mut().and_then(|partner| partner.side.subject.size());
    world.main.subject.size().unwrap_or(0) + of_partner.unwrap_or(0)
}

/// Runs `work` under the counter, if there is one. A panic does not unwind through it, which could confuse its count.
pub(super) fn measure(heap: Option<&HeapCounter>, mut work: impl FnMut()) -> (i64, u64) {
    let Some(heap) = heap else {
        work();
        return (0, 0);
    };
    let mut outcome = None;
    let counts = heap(&mut || outcome = Some(catch(&mut work)));
    outcome
        .expect("the closure of `Fuzzer::heap` must call its argument")
        .map_or_else(|cause| cause.resume(), |()| counts)
}
