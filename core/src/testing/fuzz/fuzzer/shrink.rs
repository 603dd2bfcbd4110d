//! Makes a failing list of steps shorter and simpler.

use alloc::vec::Vec;
use core::time::Duration;

use crate::testing::fuzz::world::{Change, Fault, Message, Route, Step, Tamper};

/// Removes ever smaller runs of items while `fails` holds, as in delta debugging. True if it has removed any.
pub(super) fn remove<T: Clone>(items: &mut Vec<T>, mut fails: impl FnMut(&[T]) -> bool) -> bool {
    let (before, mut len) = (items.len(), items.len());
    while len > 0 {
        let mut at = 0;
        while at < items.len() {
            let rest = [&items[..at], &items[items.len().min(at + len)..]].concat();
            if fails(&rest) {
                *items = rest;
            } else {
                at += len;
            }
        }
        len = if len == 1 { 0 } else { len.div_ceil(2) };
    }
    items.len() < before
}

/// Replaces each step by simpler ones while `fails` holds. True if it has changed any.
///
/// With `is_typed`, the bytes of messages are choices, and never text.
pub(super) fn simplify(steps: &mut [Step], is_typed: bool, mut fails: impl FnMut(&[Step]) -> bool) -> bool {
    let before = steps.to_vec();
    for index in 0..steps.len() {
        let mut step = steps[index].clone();
        let mut accepts = |step: &Step| {
            let earlier = core::mem::replace(&mut steps[index], step.clone());
            fails(steps) || {
                steps[index] = earlier;
                false
            }
        };
        while let Some(simpler) = simpler(&step).into_iter().find(|other| *other != step && accepts(other)) {
            step = simpler;
        }
        let Some(mut bytes) = bytes_of(&mut step).cloned() else { continue };
        let mut accepts = |bytes: &[u8]| {
            bytes_of(&mut step).into_iter().for_each(|old| *old = bytes.to_vec());
            accepts(&step)
        };
        remove(&mut bytes, &mut accepts);
        // Text is easier to read as it is.
        for at in (0..bytes.len().min(128)).rev() {
            let byte = bytes[at];
            if byte != 0 && (is_typed || !bytes.iter().all(|byte| matches!(byte, b' '..=b'~'))) {
                bytes[at] = 0;
                bytes[at] = if accepts(&bytes) { 0 } else { byte };
            }
        }
    }
    before != steps
}

fn bytes_of(step: &mut Step) -> Option<&mut Vec<u8>> {
    match step {
        Step::Command { bytes, .. }
        | Step::Write { bytes, .. }
        | Step::Send(Message { bytes, .. })
        | Step::Tamper(Tamper { fault: Fault::Mutate(bytes), .. }) => Some(bytes),
        _ => None,
    }
}

/// Returns the message without each of its edits, and with the last choices of each set to zero.
fn simpler_edits(message: &Message) -> Vec<Message> {
    let mut all = Vec::new();
    for index in 0..message.edits.len() {
        let mut shorter = message.clone();
        shorter.edits.remove(index);
        all.push(shorter);
        for kept in [0, 3, 4] {
            let mut plainer = message.clone();
            plainer.edits[index].choices[kept..].fill(0);
            all.push(plainer);
        }
    }
    all
}

fn simpler(step: &Step) -> Vec<Step> {
    match step.clone() {
        Step::Send(message) => [
            Message { times: 1, ..message.clone() },
            Message { is_last: false, ..message.clone() },
            Message { route: Route::Own, ..message.clone() },
            Message { peer: 0, ..message.clone() },
        ]
        .into_iter()
        .chain(simpler_edits(&message))
        .map(Step::Send)
        .collect(),
        Step::Change { peer, change, .. } => {
            let plain =
                if matches!(change, Change::Leave | Change::BeginHandshake) { Change::Leave } else { Change::Connect };
            [plain, change].map(|change| Step::Change { peer, change, is_event_lost: false }).into()
        }
        Step::Wait { time, is_late } => {
            [Step::Wait { time: Duration::from_millis(time.as_millis() as u64 / 2), is_late }].into()
        }
        Step::Tamper(tamper) => (0..tamper.skip).map(|skip| Step::Tamper(Tamper { skip, ..tamper.clone() })).collect(),
        _ => Vec::new(),
    }
}
