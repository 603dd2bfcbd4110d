//! A provider that sends the right hashes and wrong bytes.

use std::convert::Infallible;

use bytes::Bytes;
use septa_core::{Instant, ProtocolId};
use septa_driver::machine::{Exchange, Failure, Inquiry, Protocol, Question, Reply, Violation};
use septa_mesh::{
    content::{
        PROTOCOL,
        wire::{Header, Part, Query, Status},
    },
    hash::{HashList, Kind},
};

use super::*;

/// Serves a file in which the byte `at` is changed.
struct Forger {
    list: HashList,
    bytes: Vec<u8>,
}

impl Forger {
    fn new(mut bytes: Vec<u8>, at: usize) -> Self {
        let list = HashList::of(Kind::File, &bytes).unwrap();
        bytes[at] ^= 1;
        Self { list, bytes }
    }
}

impl Protocol for Forger {
    type Event = Infallible;

    fn protocols(&self) -> &[ProtocolId] {
        const { &[PROTOCOL] }
    }
}

impl Exchange for Forger {
    fn poll_question(&mut self, _: Instant) -> Option<Question> {
        None
    }

    fn handle_answer(&mut self, _: Instant, _: u64, _: Result<Bytes, Failure>) -> Result<(), Violation> {
        Ok(())
    }

    fn handle_question(&mut self, _: Instant, _: &PeerId, _: Inquiry, request: Bytes) -> Result<Reply, Violation> {
        let (status, data) = match Query::decode(&request)?.part {
            Part::Have(_) => (Status::NoData, &[][..]),
            Part::Top | Part::Hashes(_) => (Status::Data, self.list.top().as_flattened()),
            Part::Piece(number) => (Status::Data, self.bytes.chunks(PIECE_SIZE).nth(number as usize).unwrap()),
        };
        let header = Header { status, layout: Some(self.list.layout()), ..Header::default() };
        Ok(Reply::Now([&header.encode(), data].concat().into()))
    }
}

#[test]
fn forged_bytes_are_never_saved_and_the_third_time_bans() {
    let row = Row::new(3);
    let [bob, carol] = [1, 2].map(|node| row.without_store(node));
    // The only piece, the last one, and one in the middle.
    for (len, at) in [(10, 9), (2 * PIECE + 1, 2 * PIECE_SIZE), (3 * PIECE, PIECE_SIZE)] {
        assert!(row.nodes[1].connection(&row.nodes[0].peer_id()).is_some());
        let source = row.write("file", len);
        let forger = Forger::new(fs::read(&source).unwrap(), at);
        let (id, forger) = (forger.list.id(), row.nodes[0].run(forger).unwrap());
        let fetch = bob.fetch(id).from(row.nodes[0].peer_id());
        assert_fails!(row.run(fetch.save(row.at("to/copy"))), ContentError::Fetch(FetchError::Corrupt(_)));
        assert!(!row.at("to/copy").exists() && !bob.has(id));
        row.run(forger.stop());

        row.run(carol.add(&source)).unwrap();
        row.run(bob.fetch(id).save(row.at("to/copy"))).unwrap();
        row.take_copy(&source);
    }
    assert!(row.run(row.nodes[1].connect(row.nodes[0].peer_id())).unwrap_err().to_string().contains("banned"));
}
