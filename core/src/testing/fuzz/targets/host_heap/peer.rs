//! A peer of the host that completes Noise, ignores its request for a small window, and then sends any plaintext.

use alloc::{vec, vec::Vec};

use super::rig::{self, Rig};
use crate::{
    ExpectedPeer, Seed,
    connection::YAMUX,
    noise::{Handshake, RECORD_HEADER_LEN, RECORD_OVERHEAD, Sealer},
    testing, varint,
};

pub(crate) struct Peer {
    /// The index of its socket in the rig.
    pub(crate) socket: usize,
    pub(crate) is_dialer: bool,
    sealer: Sealer,
}

/// Returns `body` after its length.
pub(crate) fn framed(body: &[u8]) -> Vec<u8> {
    let mut message = Vec::new();
    varint::encode_to(body.len() as u64, &mut message);
    message.extend_from_slice(body);
    message
}

/// Returns the messages of multistream-select that propose a protocol, or agree to it.
pub(crate) fn proposal(protocol: &str) -> Vec<u8> {
    [framed(b"/multistream/1.0.0\n"), framed(&[protocol.as_bytes(), b"\n"].concat())].concat()
}

impl Peer {
    /// Connects to the host as the identity `number`. `None` if the host refuses.
    pub(crate) fn dial(rig: &mut Rig<'_>, number: u8) -> Option<Self> {
        let socket = rig.accept(number)?;
        Self::secure(rig, socket, number, true)
    }

    /// Answers a dial of the host as the identity `number`. `None` if there is none, or the host gives up.
    pub(crate) fn listen(rig: &mut Rig<'_>, number: u8) -> Option<Self> {
        let socket = rig.connect(number)?;
        Self::secure(rig, socket, number, false)
    }

    fn secure(rig: &mut Rig<'_>, socket: usize, number: u8, is_dialer: bool) -> Option<Self> {
        let start = if is_dialer { Handshake::initiator } else { Handshake::responder };
        let credentials = testing::credentials_with(number, rig::provider());
        let mut handshake = start(credentials, ExpectedPeer::Any, &[YAMUX], Seed::from_bytes([6; 32]));

        let negotiation = proposal("/noise");
        let mut read = negotiation.len();
        rig.sockets[socket].input.extend(negotiation);
        for _ in 0..2 {
            let mut message = [0; 1024];
            let len = handshake.poll_transmit(&mut message);
            rig.sockets[socket].input.extend(&message[..len]);
            rig.settle();
            read += handshake.handle_recv(rig.sockets[socket].output.get(read..)?).ok()?;
        }
        Some(Self { socket, is_dialer, sealer: handshake.finish().ok()?.sealer })
    }

    /// Sends `plaintext` in records with at most `max_len` bytes of it, and lets the host read what it will.
    pub(crate) fn send(&mut self, rig: &mut Rig<'_>, plaintext: &[u8], max_len: usize) {
        for body in plaintext.chunks(max_len) {
            let mut record = vec![0; body.len() + RECORD_OVERHEAD];
            record[RECORD_HEADER_LEN..][..body.len()].copy_from_slice(body);
            self.sealer.seal_in_place(&mut record, body.len()).unwrap();
            rig.sockets[self.socket].input.extend(record);
        }
        rig.settle();
    }
}
