//! A fuzz harness for any machine.

use alloc::vec::Vec;
use core::{mem, time::Duration};

use super::{
    input::Input,
    scripted_node::{PEERS, ScriptedNode, WINDOW, peer_of},
};
use crate::{
    Instant, ProtocolId,
    machine::{Carrier, Failure, Protocol, Runnable, Status, Transport},
    testing::swarm::peer_id,
    varint,
};

/// Rounds without input after which a machine counts as spinning.
const MAX_ROUNDS: usize = 10_000;

/// Runs a machine of any form on the real [`Carrier`], against four hostile peers that `data` controls.
///
/// The peers have the ids [`peer_id`] 0 to 3. They connect, move and leave; they open, refuse, stall and reset streams.
/// They send arbitrary bytes, arbitrary messages, and the machine's own output with a byte changed. Time jumps, and the
/// application is slow to take events.
///
/// `command` is called in between, with some of the fuzzer's bytes: use it for the machine's own methods and to check
/// its invariants. Returns the stopped carrier, for further checks.
///
/// # Panics
/// The machine panics, or never comes to rest without input, or the carrier leaks a stream.
pub fn any_machine<F, M: Runnable<F>>(
    data: &[u8],
    machine: M,
    mut command: impl FnMut(&mut M, Instant, &[u8]),
) -> Carrier<M> {
    let input = &mut Input::new(data);
    let mut run =
        Run { carrier: Carrier::new(machine), node: ScriptedNode::new(), now: Instant::EPOCH, captured: Vec::new() };
    while !input.is_empty() {
        let operation = input.byte();
        match operation % 16 {
            0 => run.change_peer(input),
            1 | 2 => run.open(input),
            3 | 4 => run.agree(input),
            5 => run.now = run.now.saturating_add(Duration::from_millis(input.size() as u64 / 8)),
            6 => run.take_output(),
            7 | 8 => {
                let len = input.below(16);
                command(run.carrier.machine_mut(), run.now, input.bytes(len));
            }
            _ => run.use_stream(input),
        }
        // Otherwise several inputs meet in one round.
        if operation < 192 {
            run.settle();
        }
    }
    run.settle();
    run.carrier.stop(run.now, &mut run.node);
    run.take_output();
    assert!(run.node.streams.is_empty(), "the carrier has leaked a stream");
    run.carrier
}

struct Run<M: Protocol> {
    carrier: Carrier<M>,
    node: ScriptedNode,
    now: Instant,
    /// The last output that a peer has read.
    captured: Vec<u8>,
}

impl<M: Protocol> Run<M> {
    fn settle(&mut self) {
        let rests = (0..MAX_ROUNDS).any(|_| !self.carrier.drive(self.now, &mut self.node));
        assert!(rests, "the machine never rests: its deadline stays in the past, or it retries without waiting");
        assert!(self.carrier.poll_timeout().is_none_or(|deadline| deadline > self.now), "a deadline was missed");
    }

    fn take_output(&mut self) {
        while self.carrier.poll_event().is_some() {}
        while let Some(handover) = self.carrier.poll_handover() {
            self.node.release(handover.stream, None);
        }
    }

    fn change_peer(&mut self, input: &mut Input<'_>) {
        let (peer, change) = (input.below(PEERS), input.below(8));
        self.node.identifies = change != 7;
        self.node.status[peer] = match change {
            0 | 1 => Status::Absent,
            2 => Status::Connecting,
            _ => Status::Established { connection: self.node.add_connection(peer), has_duplicate: change == 3 },
        };
        // With a duplicate, the old connection stays open.
        for (id, stream) in self.node.streams.iter_mut().filter(|(id, _)| change != 3 && peer_of(id.connection) == peer)
        {
            stream.end.get_or_insert(Failure::Disconnected);
            self.carrier.handle_ready(*id);
        }
        if input.bool() {
            self.node.lost_events += 1;
        } else {
            self.carrier.handle_identified(peer_id(peer));
        }
    }

    /// A peer opens a stream, and usually connects first if it has to.
    fn open(&mut self, input: &mut Input<'_>) {
        let (peer, is_stray) = (input.below(PEERS), input.below(8) == 7);
        let connection = match self.node.status[peer] {
            Status::Established { connection, .. } if !is_stray => connection,
            _ => self.node.add_connection(peer),
        };
        let Some(protocol) = choose(input, self.carrier.machine().served()) else { return };
        let Some(stream) = self.node.add_stream(connection, Some(protocol)) else { return };
        if !is_stray {
            self.node.status[peer] = Status::Established { connection, has_duplicate: false };
        }
        self.carrier.handle_accepted(peer_id(peer), stream);
    }

    /// The peers accept all proposals.
    fn agree(&mut self, input: &mut Input<'_>) {
        let protocol = choose(input, self.carrier.machine().protocols());
        for (id, stream) in self.node.streams.iter_mut().filter(|(_, stream)| stream.protocol.is_none()) {
            stream.protocol.clone_from(&protocol);
            self.carrier.handle_ready(*id);
        }
    }

    fn use_stream(&mut self, input: &mut Input<'_>) {
        let chosen = self.node.streams.keys().nth(input.below(self.node.streams.len()));
        let Some(id) = chosen.copied() else { return };
        let (stream, mut sent) = (self.node.stream(id), Vec::new());
        match input.below(12) {
            0 => _ = stream.end.get_or_insert([Failure::Closed, Failure::Reset, Failure::Unsupported][input.below(3)]),
            1..=3 if stream.output.is_empty() => {}
            1..=3 => self.captured = mem::take(&mut stream.output),
            4..=6 => {
                sent.clone_from(&self.captured);
                if let Some(byte) = sent.get_mut(input.below(self.captured.len() * 2)) {
                    *byte = input.byte();
                }
            }
            kind => {
                let len = if kind == 11 { input.below(256) } else { input.below(24) };
                let bytes = input.bytes(len);
                if kind != 7 {
                    varint::encode_to(bytes.len() as u64, &mut sent);
                }
                sent.extend_from_slice(bytes);
            }
        }
        if stream.end.is_none() && stream.input.len() < WINDOW {
            stream.input.extend_from_slice(&sent);
        }
        self.carrier.handle_ready(id);
    }
}

fn choose(input: &mut Input<'_>, protocols: &[ProtocolId]) -> Option<ProtocolId> {
    protocols.get(input.below(protocols.len())).cloned()
}
