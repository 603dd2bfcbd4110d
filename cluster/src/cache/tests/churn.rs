//! Reads and writes during changes, while messages and views arrive in a random order.

use alloc::string::ToString;

use siphasher::sip::SipHasher13;

use super::*;

/// Overwrites one key with rising numbers, and reads each back through the same node.
struct Client {
    key: Vec<u8>,
    written: u32,
    call: Option<Call>,
}

struct Churn {
    net: Net,
    clients: Vec<Client>,
    seed: u64,
    draws: u64,
}

impl Churn {
    fn draw(&mut self) -> u64 {
        self.draws += 1;
        SipHasher13::new_with_keys(self.seed, self.draws).hash(&[])
    }

    fn any_member(&mut self) -> usize {
        let position = self.draw() as usize % self.net.members.len();
        *self.net.members.keys().nth(position).unwrap()
    }

    fn step(&mut self) {
        let (node, mut bits) = (self.any_member(), self.draw());
        if self.draw().is_multiple_of(4) {
            self.net.tell(node);
        }
        let (other, client) = (self.any_member(), self.draw() as usize % self.clients.len());
        let knows = |a, b| a != b && self.net.cache(a).view.get(&id(b)).is_some();
        if knows(node, other) && knows(other, node) && !self.net.wires.contains_key(&(node, other)) {
            self.net.link(node, other);
        }
        let Client { key, written, call } = &mut self.clients[client];
        if call.is_none_or(|(node, _)| !self.net.members.contains_key(&node)) && self.net.members[&node] == Active {
            *written += 1;
            *call = self.net.request(node, Command::Put { key, tag: TAG, value: written.to_string().as_bytes() }).ok();
        }
        self.net.deliver(|| {
            bits = bits.rotate_left(1);
            bits & 1 == 1
        });
        self.net.tick(1);
        for Client { key, written, call } in &mut self.clients {
            let Some((node, id)) = call.filter(|(node, _)| self.net.members.contains_key(node)) else { continue };
            match self.net.outcomes.remove(&(node, id)) {
                Some(Outcome::Done) => *call = self.net.request(node, Command::Get { key, tag: TAG }).ok(),
                Some(read) => {
                    assert_eq!(read, value(&written.to_string()), "seed {}", self.seed);
                    *call = None;
                }
                None => {}
            }
        }
    }

    fn until(&mut self, is_reached: impl Fn(&Net) -> bool) {
        for _ in 0..20_000 {
            if is_reached(&self.net) {
                return;
            }
            self.step();
        }
        panic!("seed {} makes no progress", self.seed);
    }

    fn set(&mut self, node: usize, status: Status) {
        self.net.members.insert(node, status);
        self.net.tell(node);
    }
}

#[test]
fn rolling_updates_lose_nothing_and_clients_read_their_writes() {
    for seed in 0..100 {
        let size = 3 + seed as usize % 3;
        let clients = keys().take(16).map(|key| Client { key, written: 0, call: None }).collect();
        let mut churn = Churn { net: Net::new(size), clients, seed, draws: 0 };
        let resting = || keys().skip(16).take(50);
        resting().for_each(|key| churn.net.put(0, &key, "value"));
        for old in 0..size {
            let new = churn.net.spawn(Joining);
            churn.net.tell(new);
            if churn.draw().is_multiple_of(2) {
                churn.set(old, Leaving);
            }
            churn.until(|net| net.cache(new).is_filled());
            churn.set(new, Active);
            churn.set(old, Leaving);
            churn.until(|net| net.cache(old).is_handed_off());
            churn.net.isolate(old);
            churn.net.members.remove(&old);
        }
        churn.net.tell_all();
        churn.net.pass(1000);
        resting().for_each(|key| churn.net.assert_only_on_owners(&key));
    }
}
