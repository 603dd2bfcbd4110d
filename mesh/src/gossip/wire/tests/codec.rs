//! The codec against fixed bytes and against prost.

use alloc::{vec, vec::Vec};

use proptest::{collection::vec as list, prelude::*};
use prost::Message as _;
use septa_core::{crypto::RustCrypto, protobuf::Error, testing::identity};

use super::bytes;
use crate::gossip::wire::{Control, Ids, Rpc, RpcBuilder, Subscription, field_len, signed, unsigned};

#[derive(Clone, PartialEq, prost::Message)]
struct ProstRpc {
    #[prost(message, repeated, tag = "1")]
    subscriptions: Vec<SubOpts>,
    #[prost(bytes = "vec", repeated, tag = "2")]
    publish: Vec<Vec<u8>>,
    #[prost(message, optional, tag = "3")]
    control: Option<ControlMessage>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct SubOpts {
    #[prost(bool, required, tag = "1")]
    subscribe: bool,
    #[prost(bytes = "vec", required, tag = "2")]
    topic: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ControlMessage {
    #[prost(message, repeated, tag = "1")]
    ihave: Vec<IHave>,
    #[prost(message, repeated, tag = "2")]
    iwant: Vec<IdList>,
    #[prost(message, repeated, tag = "3")]
    graft: Vec<Graft>,
    #[prost(message, repeated, tag = "4")]
    prune: Vec<Prune>,
    #[prost(message, repeated, tag = "5")]
    idontwant: Vec<IdList>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct IHave {
    #[prost(bytes = "vec", required, tag = "1")]
    topic: Vec<u8>,
    #[prost(bytes = "vec", repeated, tag = "2")]
    ids: Vec<Vec<u8>>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct IdList {
    #[prost(bytes = "vec", repeated, tag = "1")]
    ids: Vec<Vec<u8>>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Graft {
    #[prost(bytes = "vec", required, tag = "1")]
    topic: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Prune {
    #[prost(bytes = "vec", required, tag = "1")]
    topic: Vec<u8>,
    #[prost(uint64, optional, tag = "3")]
    backoff: Option<u64>,
}

/// Decodes with our decoder into the types of prost.
fn ours(frame: &[u8]) -> Result<ProstRpc, Error> {
    let rpc = Rpc::decode(frame)?;
    let owned = |ids: Ids<'_>| ids.map(Vec::from).collect();
    let mut control = None::<ControlMessage>;
    for entry in rpc.controls() {
        let all = control.get_or_insert_default();
        match entry {
            Control::IHave { topic, ids } => all.ihave.push(IHave { topic: topic.into(), ids: owned(ids) }),
            Control::IWant { ids } => all.iwant.push(IdList { ids: owned(ids) }),
            Control::Graft { topic } => all.graft.push(Graft { topic: topic.into() }),
            Control::Prune { topic, backoff } => all.prune.push(Prune { topic: topic.into(), backoff }),
            Control::IDontWant { ids } => all.idontwant.push(IdList { ids: owned(ids) }),
        }
    }
    let subscription = |Subscription { topic, subscribe }| SubOpts { subscribe, topic: Vec::from(topic) };
    Ok(ProstRpc {
        subscriptions: rpc.subscriptions().map(subscription).collect(),
        publish: rpc.messages().map(|message| message.encoded.into()).collect(),
        control,
    })
}

/// Builders with entries of every kind, in the order in which prost writes them.
fn builder() -> impl Strategy<Value = RpcBuilder> {
    let entry = (0..7, list(any::<u8>(), 0..4), list(list(any::<u8>(), 0..70), 0..4), any::<u64>());
    list(entry, 0..10).prop_map(|mut entries| {
        entries.sort();
        let mut builder = RpcBuilder::new();
        for (kind, topic, ids, number) in entries {
            match kind {
                0 => builder.subscription(&topic, number % 2 == 0),
                1 => builder.message(&unsigned(&topic, &ids.concat())),
                2 => builder.ihave(&topic, ids),
                3 => builder.iwant(ids),
                4 => builder.graft(&topic),
                5 => builder.prune(&topic, number),
                _ => builder.idontwant(ids),
            };
        }
        builder
    })
}

proptest! {
    #[test]
    fn prost_reads_and_writes_the_same_bytes(mut builder in builder()) {
        let (len, control_len, frame) = (builder.len(), builder.control_len(), builder.finish());
        let theirs = ProstRpc::decode(&*frame).unwrap();
        prop_assert!(builder.is_empty());
        prop_assert_eq!(&ours(&frame).unwrap(), &theirs);
        prop_assert_eq!((len, frame), (theirs.encoded_len(), theirs.encode_to_vec()));
        prop_assert_eq!(control_len, ProstRpc { publish: vec![], ..theirs }.encoded_len());
    }

    #[test]
    fn concatenated_frames_merge_as_in_prost(mut first in builder(), mut second in builder()) {
        let frame = [first.finish(), second.finish()].concat();
        prop_assert_eq!(ours(&frame).unwrap(), ProstRpc::decode(&*frame).unwrap());
    }
}

#[test]
fn a_damaged_frame_is_refused_or_read_as_prost_reads_it() {
    let mut builder = RpcBuilder::new();
    builder.subscription(b"t", true).message(&unsigned(b"t", b"d")).ihave(b"t", ["a", "b"]).iwant(["c"]);
    let frame = builder.graft(b"t").prune(b"t", 300).idontwant(["e"]).finish();
    let mut accepted = 0;
    for (at, byte) in (0..frame.len()).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
        let mut damaged = frame.clone();
        damaged[at] = byte;
        let Ok(ours) = ours(&damaged) else { continue };
        let mut theirs = ProstRpc::decode(&*damaged).unwrap();
        theirs.control.take_if(|control| control.encoded_len() == 0);
        assert_eq!(ours, theirs, "{byte} at {at}");
        accepted += 1;
    }
    assert!(accepted > 2000);
}

#[test]
fn each_entry_has_its_known_bytes() {
    let rpc = RpcBuilder::new;
    assert_eq!(rpc().subscription(b"topic", true).finish(), bytes("0a09 0801 1205 746f706963"));
    assert_eq!(rpc().graft(b"topic").finish(), bytes("1a09 1a07 0a05 746f706963"));
    assert_eq!(rpc().prune(b"topic", 60).finish(), bytes("1a0b 2209 0a05 746f706963 183c"));
    assert_eq!(rpc().ihave(b"t", [[0xaa]]).finish(), bytes("1a08 0a06 0a0174 1201aa"));
    assert_eq!(rpc().iwant([[0xaa, 0xbb]]).finish(), bytes("1a06 1204 0a02 aabb"));
    assert_eq!(rpc().idontwant([[0xaa, 0xbb]]).finish(), bytes("1a06 2a04 0a02 aabb"));
    assert_eq!(rpc().message(&unsigned(b"t", b"")).finish(), bytes("1205 1200 220174"));
    assert_eq!([0, 127, 128, 16_384].map(field_len), [2, 129, 131, 16_388]);
}

#[test]
fn a_signed_message_has_its_known_bytes() {
    let expected = "0a26 002408011220 8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c \
        1202 6869 1a08 0000000000000001 2205 746f706963 \
        2a40 8bc6d7b5393e4bc3fdfca05ce25d86d556f82fa2c1549d577eff376cbed8593a \
        d53776ed590e9da4d41508aa38efdab3303d063640ea7b8af3a343bbb767da09";
    assert_eq!(signed(&identity(1), &RustCrypto, 1, b"topic", b"hi"), bytes(expected));
}

#[test]
fn extensions_sender_records_and_exchanged_peers_are_skipped() {
    for frame in ["", "1a04 3202 5001", "2202 aabb", "9091e218 01"] {
        assert_eq!(ours(&bytes(frame)), Ok(ProstRpc::default()));
    }
    let prunes = ours(&bytes("1a0a 2208 0a0174 1203 0a01aa")).unwrap().control.unwrap().prune;
    assert_eq!(prunes, [Prune { topic: b"t".into(), backoff: None }]);
}

#[test]
fn an_error_at_any_depth_refuses_the_whole_frame() {
    for frame in ["0a", "0a02 1205", "1202 0a05", "1a02 0a05", "1a04 0a02 1205", "12 ffffffffffffffffff01"] {
        assert_eq!(ours(&bytes(frame)), Err(Error::Truncated), "{frame}");
    }
    for frame in ["0801", "1202 1801", "1a02 1801", "1a04 1202 0801", "1a04 2202 1a00"] {
        assert_eq!(ours(&bytes(frame)), Err(Error::WrongType), "{frame}");
    }
}
