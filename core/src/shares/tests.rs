//! The account against plain models. Peers act only when it is their turn, so a lost turn fails a test.

use alloc::{collections::VecDeque, vec, vec::Vec};

use proptest::prelude::*;

use super::{Share, Shares};

const PEERS: usize = 6;
/// The most that a reader takes in one step.
const CHUNK: usize = 8;
const MAX_LEN: usize = 40;

fn shares_of(count: usize) -> Vec<Share> {
    (0..count).map(|_| Share::default()).collect()
}

#[test]
fn the_peer_that_holds_least_goes_first_and_equals_go_in_order() {
    let mut account = Shares::new(4);
    let mut peers = shares_of(4);
    account.charge(&mut peers[0], 3);
    account.charge(&mut peers[1], 1);
    for peer in [0, 1, 3, 2] {
        assert!(!account.ask(peer, &mut peers[peer]));
    }
    assert_eq!(account.next_turn(), None);

    account.refund(&mut peers[0], 1);
    assert!(!account.ask(0, &mut peers[0]), "the peer that has made room does not get it back");
    let mut order = Vec::new();
    while let Some(peer) = account.next_turn() {
        assert!(account.ask(peer, &mut peers[peer]));
        order.push(peer);
    }
    assert_eq!(order, [3, 2, 1, 0]);
}

#[test]
fn reserves_pass_the_limit_up_to_the_ceiling() {
    let mut account = Shares::new(10).with_reserve(2, 15);
    let mut peers = shares_of(5);
    let mut taken = Vec::new();
    for (key, peer) in peers.iter_mut().enumerate() {
        while account.ask(key, peer) {
            account.charge(peer, 1);
        }
        taken.push(peer.held());
    }
    assert_eq!(taken, [10, 2, 2, 1, 0]);
}

#[test]
fn a_hard_limit_has_no_reserve() {
    let mut account = Shares::new(10).with_reserve(2, 15);
    let mut peers = shares_of(2);
    account.charge(&mut peers[0], 3);
    account.set_hard_limit(3);
    assert!(!account.ask(1, &mut peers[1]));
}

#[test]
fn several_peers_finish_their_messages_at_once() {
    let mut account = Shares::of_bytes(100, 50);
    let mut peers = shares_of(5);
    for peer in &mut peers {
        account.set(peer, 20, 20);
    }
    let granted: Vec<bool> = (0..5).map(|key| account.ask(key, &mut peers[key])).collect();
    assert_eq!(granted, [true, true, false, false, false]);

    // A short message beside the long one does not pass the overdraft on.
    account.set(&mut peers[0], 25, 20);
    assert_eq!(account.next_turn(), None);
    account.set(&mut peers[0], 55, 0);
    assert_eq!(account.next_turn(), Some(2));
}

/// Readers of messages, and an application that takes the whole ones.
struct Receiver {
    account: Shares<usize>,
    shares: Vec<Share>,
    /// The lengths of each peer's messages that were not read to their end.
    unread: Vec<VecDeque<usize>>,
    /// The bytes that were read of the first of those.
    partial: Vec<usize>,
    whole: VecDeque<(usize, usize)>,
}

impl Receiver {
    /// Lets a reader take one step. False if it sleeps.
    fn read(&mut self, peer: usize) -> bool {
        let Some(&len) = self.unread[peer].front() else { return false };
        let share = &mut self.shares[peer];
        if share.is_waiting() && self.account.next_turn() != Some(peer) {
            return false;
        }
        let was_called = share.is_waiting();
        if !self.account.ask(peer, share) {
            assert!(!was_called, "the turn of {peer} came without room");
            return true;
        }

        let chunk = CHUNK.min(len - self.partial[peer]);
        self.partial[peer] += chunk;
        if self.partial[peer] == len {
            self.partial[peer] = 0;
            self.unread[peer].pop_front();
            self.whole.push_back((peer, len));
        }
        self.account.set(share, share.held() + chunk, self.partial[peer]);
        true
    }

    fn take(&mut self) -> bool {
        let Some((peer, len)) = self.whole.pop_front() else { return false };
        self.account.refund(&mut self.shares[peer], len);
        true
    }

    fn disconnect(&mut self, peer: usize) {
        self.account.close(&mut self.shares[peer]);
        self.unread[peer].clear();
        self.partial[peer] = 0;
        self.whole.retain(|(sender, _)| *sender != peer);
    }

    fn check(&self, limit: usize) {
        let whole: usize = self.whole.iter().map(|(_, len)| len).sum();
        let partial: usize = self.partial.iter().sum();
        assert_eq!(self.account.used(), whole + partial);
        assert!(whole < limit + MAX_LEN, "{whole} bytes wait");
        assert!(partial < limit + limit.max(MAX_LEN) + PEERS * CHUNK, "{partial} bytes are half-received");
    }
}

proptest! {
    #[test]
    fn half_received_messages_never_deadlock(
        limit in 1..150_usize,
        steps in prop::collection::vec((0..20, 0..PEERS, 1..=MAX_LEN), 0..400),
    ) {
        let mut receiver = Receiver {
            account: Shares::of_bytes(limit, MAX_LEN),
            shares: shares_of(PEERS),
            unread: vec![VecDeque::new(); PEERS],
            partial: vec![0; PEERS],
            whole: VecDeque::new(),
        };
        for (kind, peer, len) in steps {
            match kind {
                0..5 => receiver.unread[peer].push_back(len),
                5 => _ = receiver.take(),
                6 if len < 8 => receiver.disconnect(peer),
                _ => _ = receiver.read(peer),
            }
            receiver.check(limit);
        }

        while (0..PEERS).any(|peer| receiver.read(peer)) || receiver.take() {
            receiver.check(limit);
        }
        prop_assert!(receiver.unread.iter().all(VecDeque::is_empty), "unread: {:?}", receiver.unread);
        prop_assert_eq!((receiver.account.used(), receiver.account.waiting()), (0, 0));
    }

    #[test]
    fn places_go_to_whom_a_sorted_list_names(
        limit in 1..8_usize,
        reserve in 0..3_usize,
        steps in prop::collection::vec((0..4, 0..PEERS), 0..300),
    ) {
        let ceiling = limit + 4;
        let mut account = Shares::new(limit).with_reserve(reserve, ceiling);
        let mut shares = shares_of(PEERS);
        let mut held = [0_usize; PEERS];
        let mut arrivals: Vec<usize> = Vec::new();

        for (kind, peer) in steps {
            let used: usize = held.iter().sum();
            let first = arrivals.iter().copied().min_by_key(|peer| held[*peer]);
            let expected = first.filter(|peer| used < limit || (held[*peer] < reserve && used < ceiling));
            prop_assert_eq!(account.next_turn(), expected);

            match (kind, expected) {
                (0, _) => {
                    account.refund(&mut shares[peer], 1);
                    held[peer] = held[peer].saturating_sub(1);
                }
                (1, Some(next)) => {
                    account.leave(&mut shares[next]);
                    account.charge(&mut shares[next], 1);
                    arrivals.retain(|peer| *peer != next);
                    held[next] += 1;
                }
                _ => {
                    account.join(peer, &mut shares[peer]);
                    if !arrivals.contains(&peer) {
                        arrivals.push(peer);
                    }
                }
            }
        }
    }
}
