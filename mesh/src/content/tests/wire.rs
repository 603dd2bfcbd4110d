//! The bytes of requests and responses.

use septa_core::{machine::Violation, protobuf::Writer};

use super::*;
use crate::{content::wire::MAX_ANSWER_LEN, hash::MAX_SIZE, testing::fuzz};

#[test]
fn the_format_is_stable() {
    let content = ContentId::from_bytes([0xaa; 32]);
    let query = Query { content, part: Part::Piece(300), wants_peers: true, insists: false, proof: None };
    assert_eq!(hex::encode(query.encode()), std::format!("0a20{content}100318ac0220012800"));
    let peers = vec![(peer_id(1), "/ip4/10.0.0.1/tcp/80".parse().unwrap())];
    let mut header = Header { status: Status::Busy, layout: Layout::new(5), peers, ..Header::default() };
    header.map.insert(Map::default()).insert(9);
    assert_eq!(
        hex::encode(header.encode()),
        "0022080310051a08000200000000000022120a060004000000011208040a000001060050"
    );
}

#[test]
fn malformed_requests_are_violations() {
    let max = u64::from(u32::MAX);
    for (id_len, part, number, is_valid) in
        [(32, 3, max, true), (31, 0, 0, false), (33, 0, 0, false), (32, 4, 0, false), (32, 3, max + 1, false)]
    {
        let mut bytes = Vec::new();
        Writer::new(&mut bytes).bytes(1, &vec![0; id_len]).uint64(2, part).uint64(3, number).uint64(99, 1);
        assert_eq!(Query::decode(&bytes).is_ok(), is_valid);
    }
    assert_eq!(Query::decode(&[]), Err(Violation));
}

#[test]
fn headers_are_accepted_up_to_their_limits() {
    for (size, map_len, is_valid) in [(MAX_SIZE, 512, true), (MAX_SIZE + 1, 0, false), (0, 520, false), (0, 7, false)] {
        let mut fields = Vec::new();
        Writer::new(&mut fields).uint64(2, size).bytes(3, &vec![1; map_len]);
        assert_eq!(Header::decode(&[&(fields.len() as u16).to_be_bytes()[..], &fields].concat()).is_ok(), is_valid);
    }
    let peer = (PeerId::from_bytes(&[&[0, 42][..], &[1; 42]].concat()).unwrap(), "/ip6/::1/tcp/1".parse().unwrap());
    for (count, is_valid) in [(16, true), (17, false)] {
        let bytes =
            Header { peers: vec![peer.clone(); count], map: Map::decode(&[1; 512]), ..Header::default() }.encode();
        assert!(bytes.len() + PIECE_SIZE < MAX_ANSWER_LEN);
        assert_eq!(Header::decode(&bytes).is_ok(), is_valid);
    }
}

#[test]
fn random_answers_leave_no_fetch_stuck() {
    let (mut rng, mut data) = (Seed::from_bytes([2; 32]).public_stream(), [0; 400]);
    for _ in 0..2000 {
        rng.fill(&mut data);
        fuzz::content_operations(&data);
        fuzz::content_machine(&data);
    }
}
