//! Hostile peers against a host with a bounded heap.

pub(crate) mod peer;
pub(crate) mod rig;

use alloc::{vec, vec::Vec};
use core::time::Duration;

use peer::{Peer, framed, proposal};
use rig::{MESSAGE, Machines, Meter, Rig};

use super::{heap::Heap, input::Input};
use crate::{
    noise::MAX_RECORD_PLAINTEXT,
    testing, varint,
    yamux::raw::{self, ACK, FIN, NONE, SYN},
};

/// The identity of the peer that the host keeps.
const KEPT: u8 = 2;
/// Most bytes that the peers send in one run, which keeps it short.
const MAX_SENT: usize = 512 * 1024;

const PROTOCOLS: [&str; 9] = [
    "/sink/1",
    "/septa/channel/x/2.0.0",
    "/septa/channel/x/1.0.0",
    "/septa/rpc/x/1.0.0",
    "/exchange/1",
    "/ipfs/ping/1.0.0",
    "/ipfs/id/1.0.0",
    "/ipfs/id/push/1.0.0",
    "/unknown",
];

/// Runs [`measured`] without counting.
pub(super) fn host_heap(data: &[u8]) {
    run(data, &|call| {
        call();
        (0, 0)
    });
}

/// Asserts that the host never holds more than its `max_heap`, also while an allocator copies a block to grow it.
pub(super) fn measured(data: &[u8], heap: &dyn Heap) {
    run(data, &|call| {
        let before = heap.live();
        heap.restart_copying_peak();
        call();
        (heap.live() - before, heap.copying_peak() - before)
    });
}

/// Returns the host's peak and its bound.
pub(crate) fn run(data: &[u8], meter: Meter<'_>) -> (usize, usize) {
    let mut input = Input::new(data);
    let choice = input.byte();
    let machines = Machines { channel: choice & 1 != 0, requests: choice & 2 != 0, exchanges: choice & 4 != 0 };
    let extra = [0, 0, 4, 12, 24, 40, 70, 200][input.below(8)] * 1024;
    let max_heap = rig::min_heap(machines) + extra;

    let mut script = Script { rig: Rig::new(meter, max_heap, machines), peers: Vec::new(), sent: 0 };
    while !input.is_empty() && script.sent < MAX_SENT {
        script.step(&mut input);
        script.rig.settle();
    }
    script.rig.wait(Duration::from_secs(120));
    (script.rig.peak, max_heap)
}

struct Script<'m> {
    rig: Rig<'m>,
    /// Each with the number of its identity.
    peers: Vec<(Peer, u8)>,
    sent: usize,
}

impl Script<'_> {
    fn step(&mut self, input: &mut Input<'_>) {
        self.peers.retain(|(peer, _)| !self.rig.sockets[peer.socket].is_closed);
        match input.below(20) {
            0 | 1 => {
                let number = input.byte().max(KEPT);
                self.sent += 4096;
                self.peers.extend(Peer::dial(&mut self.rig, number).map(|peer| (peer, number)));
            }
            2 => {
                self.sent += 4096;
                self.rig.keep(KEPT);
                self.peers.extend(Peer::listen(&mut self.rig, KEPT).map(|peer| (peer, KEPT)));
            }
            3 => self.unfinished_handshake(input),
            4 => self.rig.wait(Duration::from_millis(input.size() as u64 / 4)),
            5 => {
                self.rig.app.appetite = [0, input.size(), usize::MAX][input.below(3)];
                self.rig.app.echoes = input.bool();
            }
            6 => {
                self.rig.read_len = input.size().max(64);
                self.rig.ignores_room = input.bool();
            }
            7 | 8 => self.use_host(input),
            9 => self.fail_socket(input),
            _ => self.send_frames(input),
        }
    }

    fn unfinished_handshake(&mut self, input: &mut Input<'_>) {
        let Some(socket) = self.rig.accept(input.byte()) else { return };
        let mut bytes = Vec::new();
        if input.bool() {
            // The first message of Noise is a key of 32 bytes.
            bytes = [&proposal("/noise")[..], &[0, 32], &[9; 32]].concat();
        }
        bytes.extend(input.bytes(4));
        bytes.resize(bytes.len() + input.size().min(20_000), b'a');
        self.sent += bytes.len();
        self.rig.sockets[socket].input.extend(bytes);
    }

    fn use_host(&mut self, input: &mut Input<'_>) {
        let number = self.peers.get(input.below(self.peers.len())).map_or(KEPT, |(_, number)| *number);
        let peer = testing::identity(number).peer_id();
        let body = &MESSAGE[..input.size().min(MESSAGE.len())];
        let choice = input.below(4);
        self.rig.call(|host, app, now| match (choice, app.channel, app.requests) {
            (0 | 1, Some(channel), _) => while host[channel].try_send(peer, body).is_ok() {},
            // Requests that wait to be sent are the application's own data.
            (0 | 2, _, Some(requests))
                if app.appetite > 0 && host[requests].stats(&peer).is_none_or(|it| it.waiting == 0) =>
            {
                let _ = host[requests].request(now, peer, body, Duration::from_secs(30));
            }
            _ => _ = host.ping(now, &peer),
        });
    }

    fn fail_socket(&mut self, input: &mut Input<'_>) {
        let Some((peer, _)) = self.peers.get(input.below(self.peers.len())) else { return };
        let socket = &mut self.rig.sockets[peer.socket];
        let id = socket.id;
        match input.below(4) {
            0 => self.rig.call(|host, _, now| host.handle_recv_eof(now, id)),
            1 => self.rig.call(|host, _, now| host.handle_failure(now, id, "cut")),
            _ => socket.is_full = !socket.is_full,
        }
    }

    fn send_frames(&mut self, input: &mut Input<'_>) {
        let index = input.below(self.peers.len());
        let Some((peer, _)) = self.peers.get_mut(index) else { return };
        let choice = input.byte();
        // Most frames are for streams of the peer, and the others for those of the host.
        let is_own = choice & 3 != 0;
        let first = 2 * u32::from(input.byte() % 8) + if is_own == peer.is_dialer { 1 } else { 2 };
        let count = if choice & 12 == 0 { input.byte() % 40 + 1 } else { 1 };

        let mut flags = if choice & 48 == 0 { FIN } else { NONE };
        let mut body = Vec::new();
        if choice & 64 != 0 {
            flags |= if is_own { SYN } else { ACK };
            body = proposal(PROTOCOLS[input.below(PROTOCOLS.len())]);
        }
        body.extend(content(input));

        let control =
            (input.below(8) == 0).then(|| (input.byte() % 4, u16::from(input.byte() % 16), input.size() as u32));
        let mut plaintext = Vec::new();
        for stream in (first..).step_by(2).take(count.into()) {
            match control {
                Some((kind, flags, length)) => plaintext.extend(raw::header(kind, flags, stream, length)),
                None if plaintext.len() < MAX_RECORD_PLAINTEXT => plaintext.extend(raw::data(flags, stream, &body)),
                None => {}
            }
        }
        self.sent += plaintext.len();
        peer.send(
            &mut self.rig,
            &plaintext,
            [100, 1024, 1024, 1024, 4000, 16_396, MAX_RECORD_PLAINTEXT][input.below(7)],
        );
    }
}

/// Returns data for a stream that makes sense in one of the protocols, or in none.
fn content(input: &mut Input<'_>) -> Vec<u8> {
    let kind = input.below(9);
    let len = input.size().min(MAX_RECORD_PLAINTEXT);
    let message = &MESSAGE[..len % 513];
    let count = u64::from(input.byte());
    match kind {
        0 => Vec::new(),
        1 => input.bytes(len % 32).to_vec(),
        2 => vec![b'a'; len],
        // The greeting of a channel's sender, then its messages.
        3 => [framed(&count.to_be_bytes()), framed(message).repeat(count as usize)].concat(),
        4 => framed(message).repeat(count as usize),
        // The start of a long message, or of a long proposal.
        5 => framed(&vec![b'/'; len % 1100 + 1]).split_last().unwrap().1.to_vec(),
        // A receipt of a channel.
        6 => framed(&[0, count % 20, count % 20 + len as u64 % 3].map(u64::to_be_bytes).concat()),
        // Requests or responses, by their kind and number.
        _ => (0..count)
            .flat_map(|number| {
                let mut frame = vec![u8::from(kind == 8)];
                varint::encode_to(number, &mut frame);
                framed(&[&frame, message].concat())
            })
            .collect(),
    }
}
