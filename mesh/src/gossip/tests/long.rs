//! RPCs and messages beyond the lengths that every implementation reads.

use septa_core::machine::Violation;

use super::*;

const MIB: usize = 1024 * 1024;

impl Script {
    /// Hands the node the first `count` bytes of an RPC, in parts of `step` bytes.
    fn stream(&mut self, peer: u8, frame: &[u8], count: usize, step: usize) -> Result<(), Violation> {
        frame[..count].chunks(step).enumerate().try_for_each(|(index, part)| {
            let peer = Peer::new(peer.into());
            self.run(|node, now| node.handle_part(now, peer, index * step, frame.len(), part.to_vec().into()))
        })
    }

    fn stream_all(&mut self, peer: u8, frame: &[u8]) {
        self.stream(peer, frame, frame.len(), 65_536).unwrap();
    }
}

#[test]
fn an_rpc_of_any_length_is_delivered_and_forwarded() {
    let (mut s, mut frame) = (joined(unsigned(), 2), rpc());
    (0..300).for_each(|n| _ = frame.message(&sized(n, 20_000)));
    s.stream_all(0, &frame.prune(NEWS, 60).finish());
    assert_eq!([s.delivered(), s.copies(1)], [(); 2].map(|()| Vec::from_iter(0..300)));
    assert_eq!((s.losses(), s.penalty(0), s.mesh()), (vec![], 0, vec![1]));
}

#[test]
fn the_boundaries_of_parts_do_not_matter() {
    // Unknown fields of each type.
    let unknown = [&[0x20, 0x80, 1][..], &[0x21; 9], &[0x25; 5], &[0x22, 0]].concat();
    let frame = [rpc().message(&sized(1, 200)).finish(), unknown, rpc().message(&sized(2, 20)).finish()].concat();
    for step in 1..40 {
        let mut s = joined(unsigned(), 1);
        s.stream(0, &frame, frame.len(), step).unwrap();
        assert_eq!(s.delivered(), [1, 2]);
    }
}

#[test]
fn a_message_that_is_too_long_is_reported_and_costs_no_other() {
    let mut s = joined(unsigned(), 1);
    s.stream_all(0, &rpc().message(&sized(1, 20)).message(&sized(2, 5 * MIB)).message(&sized(3, 20)).finish());
    assert_eq!((s.delivered(), s.losses(), s.penalty(0)), (vec![1, 3], vec![Loss::TooLong], 0));
}

#[test]
fn a_stream_can_end_within_an_entry_and_an_rpc_cannot() {
    let (mut s, frame) = (joined(unsigned(), 1), rpc().message(&sized(1, 200)).finish());
    assert_eq!(s.stream(0, &frame[..199], 199, 50), Err(Violation));
    s.stream(0, &frame, 100, 50).unwrap();
    s.stream_all(0, &frame);
    assert_eq!(s.delivered(), [1]);
}
