mod limits;
mod properties;
mod repair;
mod writes;

use alloc::{format, vec::Vec};
use core::{iter, time::Duration};

use bytes::Bytes;
use septa_core::machine::Peer;

use super::*;
use crate::{clock::Stamp, testing::fuzz::replicas::Replicas};

const MOMENT: Duration = Duration::from_millis(1);

fn apart(count: usize) -> Replicas {
    Replicas::new(count, &Config::default())
}

fn linked(count: usize) -> Replicas {
    let mut net = apart(count);
    net.heal();
    net
}

impl Replicas {
    /// Links all pairs anew and settles. Returns the number of messages.
    fn heal(&mut self) -> usize {
        for one in 0..self.states.len() {
            (0..one).for_each(|other| self.link(one, other));
        }
        self.settle()
    }

    fn fill(&mut self, at: usize, keys: usize) {
        (0..keys).for_each(|key| self.set(at, &format!("{at}/{key}"), b"v").unwrap());
    }

    fn clear(&mut self, at: usize, bucket: &str) -> Result<Stamp, Error> {
        self.states[at].clear(self.now, &mut self.clocks[at], bucket)
    }

    fn take_all(&mut self, from: usize, to: usize) -> Vec<Bytes> {
        iter::from_fn(|| self.take(from, to)).collect()
    }

    /// Delivers at most `max` messages in one direction.
    fn carry(&mut self, from: usize, to: usize, max: usize) {
        for _ in 0..max {
            let Some(message) = self.take(from, to) else { return };
            self.deliver(from, to, &message);
        }
    }

    fn all_have(&self, key: &str, value: Option<&str>) -> bool {
        self.states.iter().all(|state| state.get(key).map(|value| &value[..]) == value.map(str::as_bytes))
    }
}
