//! The content machine with a disk and a downlink.

use std::{collections::VecDeque, time::Duration};

use bytes::Bytes;
use septa_core::{
    Instant, PeerId, ProtocolId, Seed, SeedStream,
    machine::{Arrival, Exchange, Failure, Inquiry, Limits, Protocol, Question, Reply, Violation, Wish},
    testing::swarm::{node_of, peer_id},
};
use septa_mesh::{
    content::{Config, Event, Transfers},
    hash::{HashList, PIECE_SIZE},
};

use super::disk::{Disk, wire_len};

/// The time for one piece on a downlink of 1 Gbit/s.
const PIECE_TIME: Duration = Duration::from_nanos(8 * PIECE_SIZE as u64);

pub(super) struct Node {
    pub(super) machine: Transfers,
    pub(super) disk: Disk,
    pub(super) fetched_at: Option<Instant>,
    pub(super) has_lost_its_copy: bool,
    /// The nodes that this one has reported.
    pub(super) reported: Vec<usize>,
    /// Answers with a piece, and when each has passed. A swarm limits only uplinks.
    downlink: VecDeque<(Instant, u64, Bytes)>,
    downlink_free_at: Instant,
}

impl Node {
    pub(super) fn new(number: usize, rng: &mut SeedStream) -> Self {
        Self {
            machine: Transfers::new(Config::default(), peer_id(number), Seed::from_bytes(rng.next_key())),
            disk: Disk::default(),
            fetched_at: None,
            has_lost_its_copy: false,
            reported: Vec::new(),
            downlink: VecDeque::new(),
            downlink_free_at: Instant::EPOCH,
        }
    }

    pub(super) fn hold(&mut self, list: &HashList) {
        self.disk.pieces = list.pieces().to_vec();
        self.machine.hold(list.clone());
    }

    /// Calls the machine, and then handles its jobs and events.
    fn call<T>(&mut self, now: Instant, input: impl FnOnce(&mut Transfers) -> T) -> T {
        let output = input(&mut self.machine);
        while let Some(job) = self.machine.poll_disk() {
            if let (id, Some(outcome)) = (job.id, self.disk.run(job)) {
                self.machine.handle_disk(now, id, outcome);
            }
        }
        while let Some(event) = self.machine.poll_event() {
            match event {
                Event::Fetched(_) => self.fetched_at = Some(now),
                Event::Lost(_) => self.has_lost_its_copy = true,
                Event::Failed(_, error) => panic!("a fetch has failed at {now:?}: {error}"),
                Event::ProvidersWanted(_) => {}
            }
        }
        output
    }
}

impl Protocol for Node {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        self.machine.protocols()
    }

    fn limits(&self) -> Limits {
        self.machine.limits()
    }

    fn handle_connected(&mut self, now: Instant, connection_info: &Arrival) {
        self.call(now, |machine| machine.handle_connected(now, connection_info));
    }

    fn handle_disconnected(&mut self, now: Instant, peer: &PeerId) {
        self.call(now, |machine| machine.handle_disconnected(now, peer));
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        let command = self.machine.poll_wish()?;
        if let Wish::Report(peer) | Wish::ReportForgery(peer) = &command {
            self.reported.extend(node_of(peer));
        }
        Some(command)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.machine.poll_timeout().into_iter().chain(self.downlink.front().map(|(at, ..)| *at)).min()
    }

    fn handle_timeout(&mut self, now: Instant) {
        while self.downlink.front().is_some_and(|(at, ..)| *at <= now) {
            let (_, id, response) = self.downlink.pop_front().unwrap();
            self.call(now, |machine| machine.handle_answer(now, id, Ok(response))).unwrap();
        }
        self.call(now, |machine| machine.handle_timeout(now));
    }
}

impl Exchange for Node {
    fn poll_question(&mut self, now: Instant) -> Option<Question> {
        self.machine.poll_question(now)
    }

    fn handle_answer(&mut self, now: Instant, id: u64, response: Result<Bytes, Failure>) -> Result<(), Violation> {
        match response {
            Ok(piece) if wire_len(&piece) > PIECE_SIZE => {
                let at = self.downlink_free_at.max(now);
                self.downlink_free_at = at.saturating_add(PIECE_TIME);
                self.downlink.push_back((at, id, piece));
                Ok(())
            }
            response => self.call(now, |machine| machine.handle_answer(now, id, response)),
        }
    }

    fn handle_question(&mut self, now: Instant, from: &PeerId, id: Inquiry, body: Bytes) -> Result<Reply, Violation> {
        self.call(now, |machine| machine.handle_question(now, from, id, body))
    }

    fn poll_reply(&mut self) -> Option<(Inquiry, Reply)> {
        self.machine.poll_reply()
    }

    fn handle_abandoned(&mut self, now: Instant, request_id: Inquiry) {
        self.call(now, |machine| machine.handle_abandoned(now, request_id));
    }

    fn handle_sent(&mut self, now: Instant, request_id: Inquiry) {
        self.call(now, |machine| machine.handle_sent(now, request_id));
    }
}
