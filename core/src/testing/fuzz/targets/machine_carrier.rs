//! The carrier with a machine of each form.

use core::time::Duration;

use bytes::Bytes;

use super::{any_machine::any_machine, input::Input, message_machines};
use crate::{
    PeerId,
    machine::{Carrier, Limits, Opening, Question, Runnable, Step, Wish},
    testing::{
        hosts::addr,
        machines::{COURIER, Courier, Messages, PROBE, Probe, Questions, Steps},
        swarm::peer_id,
    },
};

const TIMEOUT: Duration = Duration::from_secs(20);

/// Whatever peers do, calls come in the contract's order and within the limits, and everything that began ends once.
pub fn machine_carrier(data: &[u8]) {
    let mut input = Input::new(data);
    let choice = input.byte();
    match choice % 4 {
        0 | 1 if choice >= 160 => message_machines::channel(input),
        _ if choice >= 160 => message_machines::requests(input),
        0 => {
            probe(input, |form: &mut Messages, _, input| match input.below(8) {
                0 => form.set_full(true),
                1..=3 => form.set_full(false),
                _ => form.broadcast(input.rest().repeat(8)),
            });
        }
        1 => {
            let stopped = probe(input, |form: &mut Questions, to, input| {
                form.replies = input.bool();
                let (id, body) = (input.byte().into(), Bytes::copy_from_slice(input.rest()));
                form.unasked.push_back(Question { id, to, body, timeout: TIMEOUT });
            });
            assert!(stopped.machine().form.asked.is_empty() && stopped.machine().form.deferred.is_empty());
        }
        2 => {
            let stopped = probe(input, |form: &mut Steps, to, input| {
                form.script = input.rest().iter().map(|byte| step(*byte)).collect();
                form.openings.push_back(Opening { to, timeout: TIMEOUT });
            });
            assert!(stopped.machine().form.running.is_empty());
        }
        _ => {
            any_machine(input.rest(), Courier::default(), |courier, now, bytes| match bytes {
                [to @ 64..=255, body @ ..] => {
                    _ = courier.send(now, peer_id(usize::from(to % 5)), addr(0), body.to_vec().into())
                }
                _ => assert!(courier.take().len() <= Courier::CAPACITY),
            });
        }
    }
}

fn step(byte: u8) -> Step {
    match byte % 10 {
        0 => Step::Finish,
        1 => Step::Close,
        2 => Step::Reset,
        3 => Step::HandOver,
        4..=6 => Step::Receive,
        _ => Step::Send(alloc::vec![byte; usize::from(byte) * 4].into()),
    }
}

/// Runs a probe with limits that are small enough to be reached.
fn probe<F: Default, K>(mut input: Input<'_>, command: impl Fn(&mut F, PeerId, &mut Input<'_>)) -> Carrier<Probe<F>>
where
    Probe<F>: Runnable<K>,
{
    let limits = Limits {
        max_message_len: 128,
        max_answer_len: 192,
        messages_per_turn: input.below(4),
        max_events: input.below(16),
        max_outbound: 3,
        max_inbound: 4,
        max_inbound_per_peer: 3,
        max_reopens: 1,
        ..Limits::default()
    };
    let machine = Probe { limits, protocols: input.bool().then(|| [PROBE, COURIER].into()), ..Probe::default() };
    let stopped = any_machine(input.rest(), machine, |probe, _, bytes| {
        let input = &mut Input::new(bytes);
        // The fifth peer cannot be dialed.
        let peer = peer_id(input.below(5));
        match [Wish::Connect, Wish::Keep, Wish::Release, Wish::LastHeard].get(input.below(16)) {
            Some(wish) => probe.wishes.push_back(wish(peer)),
            None => command(&mut probe.form, peer, input),
        }
    });
    assert!(stopped.machine().connected.is_empty());
    stopped
}

#[cfg(test)]
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn random_inputs_break_no_promise() {
    let (mut random, mut data) = (crate::Seed::from_bytes([1; 32]).public_stream(), [0; 2048]);
    for _ in 0..800 {
        random.fill(&mut data);
        machine_carrier(&data);
    }
}
