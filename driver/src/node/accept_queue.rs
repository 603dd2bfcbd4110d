//! The order in which the waiting streams of one protocol are accepted, and the room for them.

use std::collections::BTreeMap;

use septa_core::{
    ConnectionId,
    shares::{Share, Shares},
};

use super::NodeLimits;

/// The streams of one connection that are accepted before those of the others. A short burst thus keeps its order.
const STREAMS_PER_ROUND: usize = 4;
/// The streams that a connection can add to a full queue. Stops a few connections from locking out the others.
const RESERVED_PER_CONNECTION: usize = 1;

/// A round, and the number of the arrival.
type Position = (u64, u64);

/// A fair queue: each round has a few streams of every connection, in the order of their arrival.
pub(super) struct AcceptQueue<T> {
    waiting: BTreeMap<Position, (ConnectionId, T)>,
    /// Only the connections that have a waiting stream.
    senders: BTreeMap<ConnectionId, Sender>,
    shares: Shares<ConnectionId>,
    max_per_connection: usize,
    /// The first round that has not begun. Only those take streams, so that each round ends.
    next_round: u64,
    arrivals: u64,
}

#[derive(Default)]
struct Sender {
    share: Share,
    /// The round of its latest stream.
    round: u64,
    in_round: usize,
}

impl<T> AcceptQueue<T> {
    pub(super) fn new(limits: &NodeLimits) -> Self {
        let limit = limits.max_waiting_streams;
        Self {
            waiting: BTreeMap::new(),
            senders: BTreeMap::new(),
            shares: Shares::new(limit).with_reserve(RESERVED_PER_CONNECTION, limit.saturating_mul(2)),
            max_per_connection: limits.max_waiting_streams_per_connection,
            next_round: 0,
            arrivals: 0,
        }
    }

    pub(super) fn has_room(&self, connection: ConnectionId) -> bool {
        let empty = Share::default();
        let share = self.senders.get(&connection).map_or(&empty, |sender| &sender.share);
        share.held() < self.max_per_connection && self.shares.has_room(share)
    }

    pub(super) fn has_stream_of(&self, connection: ConnectionId) -> bool {
        self.senders.contains_key(&connection)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        self.waiting.values().map(|(_, stream)| stream)
    }

    pub(super) fn push(&mut self, connection: ConnectionId, stream: T) {
        let sender = self.senders.entry(connection).or_default();
        if sender.round < self.next_round || sender.in_round == STREAMS_PER_ROUND {
            sender.round = self.next_round.max(sender.round + 1);
            sender.in_round = 0;
        }
        sender.in_round += 1;
        self.shares.charge(&mut sender.share, 1);

        self.arrivals += 1;
        self.waiting.insert((sender.round, self.arrivals), (connection, stream));
    }

    /// Takes the next stream whose connection `is_ready`.
    pub(super) fn pop(&mut self, is_ready: impl Fn(&ConnectionId) -> bool) -> Option<T> {
        let (&position, _) = self.waiting.iter().find(|(_, (connection, _))| is_ready(connection))?;
        self.next_round = self.next_round.max(position.0 + 1);
        self.remove(position)
    }

    /// Takes all streams that `is_chosen` selects.
    pub(super) fn take_if(&mut self, is_chosen: impl Fn(&T) -> bool) -> Vec<T> {
        let chosen = self.waiting.iter().filter(|(_, (_, stream))| is_chosen(stream));
        let positions: Vec<Position> = chosen.map(|(position, _)| *position).collect();

        let mut taken = Vec::new();
        for position in positions {
            taken.extend(self.remove(position));
        }
        taken
    }

    fn remove(&mut self, position: Position) -> Option<T> {
        let (connection, stream) = self.waiting.remove(&position)?;
        if let Some(sender) = self.senders.get_mut(&connection) {
            self.shares.refund(&mut sender.share, 1);
            if sender.share.held() == 0 {
                self.senders.remove(&connection);
            }
        }
        Some(stream)
    }
}

#[cfg(test)]
mod tests {
    use std::iter;

    use super::*;

    /// Adds streams of one connection while there is room, and returns their number. Each is that connection's number.
    fn offer(queue: &mut AcceptQueue<u64>, number: u64, max: usize) -> usize {
        let connection = ConnectionId::from_bits(number);
        let mut count = 0;
        while count < max && queue.has_room(connection) {
            queue.push(connection, number);
            count += 1;
        }
        count
    }

    #[test]
    fn a_full_queue_has_one_place_for_each_further_connection() {
        let mut queue = AcceptQueue::new(&NodeLimits::default());
        for number in 0..=1028 {
            let expected = match number {
                0..4 => 256,
                4..1028 => 1,
                _ => 0,
            };
            assert_eq!(offer(&mut queue, number, usize::MAX), expected, "connection {number}");
        }

        assert_eq!(queue.take_if(|_| true).len(), 2048);
        assert!(queue.senders.is_empty());
        assert_eq!(queue.shares.used(), 0);
    }

    #[test]
    fn a_quiet_connection_waits_for_one_round_of_the_greedy_ones() {
        let mut queue = AcceptQueue::new(&NodeLimits::default());
        for greedy in 0..4 {
            offer(&mut queue, greedy, usize::MAX);
        }
        offer(&mut queue, 9, 1);

        let mut accepted = iter::from_fn(|| queue.pop(|_| true));
        assert_eq!(accepted.position(|number| number == 9), Some(4 * STREAMS_PER_ROUND));
    }

    #[test]
    fn a_connection_that_returns_at_once_does_not_starve_a_long_queue() {
        let mut queue = AcceptQueue::new(&NodeLimits::default());
        offer(&mut queue, 0, 40);
        offer(&mut queue, 1, 1);

        for _ in 0..60 {
            if queue.pop(|_| true) == Some(1) {
                offer(&mut queue, 1, 1);
            }
        }
        assert!(!queue.has_stream_of(ConnectionId::from_bits(0)));
    }
}
