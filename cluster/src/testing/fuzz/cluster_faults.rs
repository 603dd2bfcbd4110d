//! Instances that crash, lose connections and receive damaged messages.

use alloc::{collections::BTreeSet, string::ToString, vec, vec::Vec};
use core::time::Duration;

use septa_core::{
    Instant,
    machine::{Machine, Peer},
    testing::fuzz::{Input, any_machine},
};

use super::instances::{Instances, NODES, Pipe, instance};
use crate::{
    Instance, MAX_MEMBERS,
    cache::{Bucket, Command, Outcome, RequestId},
    store::MIN_BYTES,
    view::MAX_OWNERS,
};

const MAX_STEPS: usize = 300;
/// The pulse of a neighbour with 65 members, after which the receiver sends pulses too.
const LARGE_PULSE: &[u8] = &[0, 5, 0, 0, 0, 1, 65, 0, 0, 0, 0, 0, 0, 0, 0, 2, 1, 0];

/// Feeds one instance on the real carrier arbitrary bytes. It must rest, and keep its limits.
pub fn cluster_bytes(data: &[u8]) {
    let mut caller = Caller::default();
    any_machine(data, instance(NODES, false, Instant::EPOCH), |instance, now, command| {
        caller.act(instance, now, &mut Input::new(command));
    });
}

/// After any faults, each request ends once. Unless a message was damaged, the cluster heals.
pub fn cluster_faults(data: &[u8]) {
    run_faults(data, MAX_MEMBERS);
}

/// Works like [`cluster_faults`], but three members already follow the rules for more than 64.
pub(super) fn cluster_sparse(data: &[u8]) {
    run_faults(data, 2);
}

fn run_faults(data: &[u8], max_mesh: usize) {
    let input = &mut Input::new(data);
    let mut net = Instances::new(1 + input.below(NODES), max_mesh);
    let damages = input.bool();
    let mut callers: [Caller; NODES] = Default::default();
    for _ in 0..MAX_STEPS.min(data.len() / 4) {
        net.advance(Duration::from_micros(1));
        let (operation, at, number) = (input.below(24), input.below(NODES), input.byte());
        let other = usize::from(number) % NODES;
        match (operation, net.running.get_mut(&at)) {
            (0 | 1, _) => net.start(at),
            (2, _) if number < 64 => {
                net.stop(at);
                callers[at] = Caller::default();
            }
            (2, _) => net.cut(at, other),
            (3, Some(instance)) if net.pipes.contains_key(&(at, other)) => {
                net.pipes.insert((at, other), Pipe::default());
                instance.handle_reopened(net.now, Peer::new(other));
            }
            (4 | 5, _) => net.advance(Duration::from_millis(1 << (number % 15))),
            (6..=12, Some(instance)) => callers[at].act(instance, net.now, input),
            (13..=16, _) if damages => {
                net.send(at, other);
                if let Some(message) = net.pipes.get_mut(&(at, other)).and_then(|pipe| pipe.messages.back_mut()) {
                    *message = damage(message, input).into();
                }
            }
            (20, Some(instance)) if damages && net.pipes.contains_key(&(at, other)) => {
                instance.set_size(net.now, 100, 1 + usize::from(number) % MAX_OWNERS).unwrap();
                net.pipes.get_mut(&(other, at)).unwrap().messages.push_back(LARGE_PULSE.into());
            }
            (17, _) => net.settle(),
            (18 | 19, _) => net.settle_where(|from, to| number >> from & number >> to & 1 == 1),
            _ => _ = net.send(at, other) | net.deliver(at, other),
        }
    }
    if !damages {
        net.heal();
        assert_eq!(net.violations, 0);
    }
    // A read can time out, and then wait for a load.
    (0..3).for_each(|_| net.advance(Duration::from_secs(60)));
    for (&at, instance) in &mut net.running {
        callers[at].collect(instance);
        assert!(callers[at].running.is_empty(), "a request never ends");
    }
}

/// Replaces a part of a real message, which reaches further into the decoders than invented bytes do.
pub(super) fn damage(message: &[u8], input: &mut Input<'_>) -> Vec<u8> {
    let (head, rest) = message.split_at(input.below(message.len()));
    let added = input.below(9);
    let removed = if input.bool() { added } else { input.below(256) };
    [head, input.bytes(added), rest.get(removed..).unwrap_or_default()].concat()
}

/// The application on one instance.
#[derive(Default)]
struct Caller {
    running: BTreeSet<RequestId>,
    loading: Vec<RequestId>,
}

impl Caller {
    fn act(&mut self, instance: &mut Instance, now: Instant, input: &mut Input<'_>) {
        self.collect(instance);
        let (operation, number) = (input.below(16), input.byte());
        let (name, value) = ((number % 8).to_string(), &vec![number; usize::from(number).pow(3) / 1024]);
        let (key, tag) = (name.as_bytes(), u64::from(number == 0));
        let command = match operation {
            0 if number < 64 => return instance.leave(now),
            0 => return instance.set_meta(now, [(name.clone(), name)].into()).unwrap(),
            1 if number >= 128 => return instance.publish(&name, value).unwrap_or_default(),
            1 => return instance.set_state(now, &name, &[number]).unwrap_or_default(),
            2 => return instance.delete_state(now, &name).unwrap_or_default(),
            3 => Command::Clear,
            4 => Command::Remove { key },
            5..=7 => Command::Put { key, tag, value },
            8 | 9 => Command::Get { key, tag },
            10..=13 => Command::GetOrLoad { key, tag },
            _ => match (self.loading.pop(), number % 4) {
                (None, _) => return,
                (Some(load), 0) => return instance.cancel(load),
                (Some(load), 1) => return instance.fail_load(load),
                (Some(load), _) => Command::Fill { load, value },
            },
        };
        let ttl = Duration::from_secs(10);
        self.running.extend(instance.request(now, &Bucket { ttl, stale_if_error: ttl, ..Bucket::new("b") }, command));
    }

    fn collect(&mut self, instance: &mut Instance) {
        while let Some((id, outcome)) = instance.poll_outcome() {
            assert!(self.running.remove(&id), "a request has ended twice");
            self.loading.extend(matches!(outcome, Outcome::Load { .. }).then_some(id));
        }
        assert!(instance.stats().cache.bytes <= MIN_BYTES && instance.members().len() <= MAX_MEMBERS);
    }
}
