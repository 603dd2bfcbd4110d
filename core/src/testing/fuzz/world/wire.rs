//! One direction between the machine and its partner, with the faults that wait for its messages.

use alloc::{collections::VecDeque, vec::Vec};

use super::{
    log::{Line, Log, Who},
    mutate::{Mutator, Recent},
    side::{Output, Side},
    step::{Fault, Tamper},
};
use crate::{Instant, machine::Failure, stream_id::StreamId, testing::fuzz::input::Input};

/// Maximum number of faults that wait. Repeated steps would otherwise look like a leak.
const MAX_FAULTS: usize = 8;

#[derive(Default)]
pub(super) struct Wire {
    faults: VecDeque<Tamper>,
    /// A message that waits to be overtaken, and the end of its stream if that has come since.
    delayed: Option<(StreamId, Vec<u8>, Option<Failure>)>,
    passed: Recent,
}

impl Wire {
    pub(super) fn add(&mut self, tamper: &Tamper) {
        if self.faults.len() < MAX_FAULTS {
            self.faults.push_back(tamper.clone());
        }
    }

    /// Passes the output of one stream on to the other side.
    pub(super) fn carry(&mut self, now: Instant, output: Output, to: &mut Side<'_>, mutator: &Mutator<'_>, log: &Log) {
        let stream = output.stream;
        let note = |text, stream, bytes: &[u8]| log.action(now, Line::new(Who::Other, text).on(stream).bytes(bytes));
        for mut message in output.messages {
            let original = message.clone();
            match self.next_fault() {
                Some(Fault::Drop) => note("the network drops from", stream, &message),
                Some(Fault::Delay) if self.delayed.is_none() => {
                    note("the network holds back from", stream, &message);
                    self.delayed = Some((stream, message, None));
                    continue;
                }
                Some(fault @ (Fault::Repeat | Fault::Replay(_))) => {
                    let first = if let Fault::Replay(index) = fault { self.passed.get(index) } else { None };
                    let text = if first.is_some() { "the network replays on" } else { "the network repeats on" };
                    note(text, stream, first.unwrap_or(&message));
                    let is_inbound = to.node.streams.get(&stream).is_some_and(|known| known.proposals.is_empty());
                    to.deliver(stream, first.unwrap_or(&message));
                    to.settle(now, log);
                    // A second request needs a stream of its own.
                    let is_spent = is_inbound && to.awaited(0, false).all(|awaited| awaited != stream);
                    let second = is_spent.then(|| to.open(stream.connection, 0)).flatten();
                    to.deliver(second.unwrap_or(stream), &message);
                }
                Some(Fault::Mutate(choices)) => {
                    let input = &mut Input::new(&choices);
                    let is_repaired = input.below(8) != 7;
                    mutator.mutate(&mut message, input);
                    if is_repaired {
                        mutator.repair(&mut message);
                    }
                    log.action(now, Line::new(Who::Other, "the network changes").bytes(&original));
                    note("  and delivers on", stream, &message);
                    to.deliver(stream, &message);
                }
                Some(Fault::Delay) | None => to.deliver(stream, &message),
            }
            self.passed.push(&original);
            self.release(now, to, log);
        }
        match &mut self.delayed {
            Some((delayed, _, end)) if *delayed == stream => *end = output.end.or(*end),
            _ => output.end.into_iter().for_each(|end| to.end(stream, end)),
        }
    }

    /// Delivers the message that was held back.
    pub(super) fn release(&mut self, now: Instant, to: &mut Side<'_>, log: &Log) {
        let Some((stream, message, end)) = self.delayed.take() else { return };
        // On another stream, the later message would not be sure to come first.
        to.settle(now, log);
        log.action(now, Line::new(Who::Other, "the network delivers late on").on(stream).bytes(&message));
        to.deliver(stream, &message);
        end.into_iter().for_each(|end| to.end(stream, end));
    }

    fn next_fault(&mut self) -> Option<Fault> {
        let next = self.faults.front_mut()?;
        if next.skip > 0 {
            next.skip -= 1;
            return None;
        }
        self.faults.pop_front().map(|tamper| tamper.fault)
    }
}
