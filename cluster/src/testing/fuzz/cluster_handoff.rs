//! Instances that join and leave under load, with messages in any order that their streams allow.

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

use septa_core::testing::fuzz::Input;

use super::instances::{Instances, NODES};
use crate::cache::{Bucket, Command, Outcome, RequestId};

const KEYS: u8 = 8;
/// Keeps a run shorter than the time to live.
const MAX_STEPS: usize = 400;

/// Nothing fails, so cache and state lose no key, and no read is stale if all have the same view when it begins.
pub fn cluster_handoff(data: &[u8]) {
    let input = &mut Input::new(data);
    let mut net = Instances::new(1 + input.below(NODES), NODES);
    let mut history = History::default();
    let mut state = BTreeMap::new();
    for key in 0..KEYS {
        history.begin(&mut net, 0, Call::Put(key));
    }
    net.settle();
    for step in 0..MAX_STEPS.min(data.len() / 3) {
        history.collect(&mut net);
        net.advance(Duration::from_micros(1));
        let (operation, at, number) = (input.below(24), input.below(NODES), input.byte());
        let (other, key, now) = (usize::from(number) % NODES, number % KEYS, net.now);
        let another_stays = net.running.iter().any(|(&node, it)| node != at && it.is_ready());
        match (operation, net.running.get_mut(&at)) {
            (0..=2, Some(instance)) if instance.has_left() => {
                net.stop(at);
                history.running.retain(|&(node, _), _| node != at);
            }
            (0..=2, _) => net.start(at),
            (3, Some(instance)) if another_stays => instance.leave(now),
            (4, Some(instance)) if instance.is_ready() => {
                let key = alloc::format!("{step}");
                instance.set_state(now, &key, &[number]).unwrap();
                state.insert(key, number);
            }
            (5..=11, Some(instance)) if instance.members().len() > 1 || instance.is_ready() => {
                let call = match operation {
                    5 if number < 16 => Call::Clear,
                    5 if number < 128 => Call::Remove(key),
                    5..=7 => Call::Put(key),
                    _ => Call::Get(key),
                };
                history.begin(&mut net, at, call);
            }
            (12, _) if number < 64 => {
                net.settle();
                net.advance(Duration::from_millis(u64::from(number) * 8));
            }
            (13, _) => net.settle_where(|from, to| (from, to) != (at, other)),
            (14, _) => net.settle_where(|_, to| to != at),
            (15..=17, _) => net.settle_where(|from, to| number >> from & number >> to & 1 == 1),
            (18 | 19, _) => while net.send(at, other) {},
            _ => _ = net.send(at, other) | net.deliver(at, other),
        }
    }
    history.collect(&mut net);
    net.heal();
    for at in Vec::from_iter(net.running.keys().copied()) {
        history.collect(&mut net);
        (0..KEYS).for_each(|key| history.begin(&mut net, at, Call::Get(key)));
        net.settle();
        let held = net.running[&at].state().iter().map(|(key, value)| (key, value[0]));
        assert!(held.eq(state.iter().map(|(key, value)| (key.as_str(), *value))), "the state has lost a key");
    }
    history.collect(&mut net);
    assert_eq!(net.violations, 0);
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Call {
    Get(u8),
    Put(u8),
    Remove(u8),
    Clear,
}

/// Calls are numbered in the order in which they began. A put writes its number.
#[derive(Default)]
struct History {
    /// Each call, and for a finished write the number of the first call after it.
    calls: Vec<(Call, Option<usize>)>,
    /// The number of each request, and the call before which a write must have finished for the request to see it.
    running: BTreeMap<(usize, RequestId), (usize, usize)>,
}

impl History {
    fn begin(&mut self, net: &mut Instances, at: usize, call: Call) {
        let number = self.calls.len();
        let command = match call {
            Call::Get(key) => Command::Get { key: &[key], tag: 0 },
            Call::Put(key) => Command::Put { key: &[key], tag: 0, value: &number.to_be_bytes() },
            Call::Remove(key) => Command::Remove { key: &[key] },
            Call::Clear => Command::Clear,
        };
        if let Ok(id) = net.running.get_mut(&at).unwrap().request(net.now, &Bucket::new("b"), command) {
            self.calls.push((call, None));
            // Fresh reads are not promised while members change.
            let is_stable = net.running.values().all(|it| it.view() == net.running[&at].view());
            self.running.insert((at, id), (number, if is_stable { number } else { 0 }));
        }
    }

    fn collect(&mut self, net: &mut Instances) {
        for (&at, instance) in &mut net.running {
            while let Some((id, outcome)) = instance.poll_outcome() {
                let (number, since) = self.running.remove(&(at, id)).expect("one outcome for each request");
                match (self.calls[number].0, outcome) {
                    (_, Outcome::Done) => self.calls[number].1 = Some(self.calls.len()),
                    (Call::Get(key), Outcome::Value(value)) => {
                        let put = usize::from_be_bytes(value[..].try_into().unwrap());
                        assert!(self.visible(key, since).any(|it| it == put), "node {at}: key {key} is stale");
                    }
                    (Call::Get(key), Outcome::Miss) => {
                        let is_removal = |write: usize| self.calls[write].0 != Call::Put(key);
                        assert!(self.visible(key, since).any(is_removal), "node {at}: key {key} is lost");
                    }
                    _ => {}
                }
            }
        }
    }

    /// The writes to the key that no later write had replaced when `read` began.
    fn visible(&self, key: u8, read: usize) -> impl Iterator<Item = usize> {
        let kinds = [Call::Put(key), Call::Remove(key), Call::Clear];
        let writes = (0..self.calls.len()).filter(move |&call| kinds.contains(&self.calls[call].0));
        let precedes = |write: usize, call: usize| self.calls[write].1.is_some_and(|next| next <= call);
        let latest = writes.clone().rfind(|&write| precedes(write, read)).unwrap_or(0);
        writes.filter(move |&write| !precedes(write, latest))
    }
}
