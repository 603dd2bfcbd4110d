use alloc::{format, vec};

use proptest::prelude::*;
use septa_core::{PeerId, testing::identity};

use super::{KEY_TYPES, bytes, from_js};
use crate::gossip::wire::{IdForm, Message, Origin};

const KEY: &str = "080112208a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c";

#[test]
fn each_form_has_its_known_spelling() {
    let author = identity(1).peer_id();
    let go = format!("0024{KEY}00000000000001ab");
    for (form, id) in [
        (IdForm::Go, bytes(&go)),
        (IdForm::Py, go.into()),
        (IdForm::Rust, format!("{author}427").into()),
        (IdForm::Js, bytes(&format!("{KEY}00000000000001ab"))),
        (IdForm::Nim, format!("00000000000001ab{author}").into()),
    ] {
        assert_eq!(form.id(&Origin { author, seqno: 427 }), id);
    }
}

#[test]
fn ids_of_js_are_read_and_written_for_every_key_type() {
    for (encoded, id) in KEY_TYPES.map(from_js) {
        let message = Message::decode(&encoded).unwrap();
        let origin = message.origin().unwrap();
        assert_eq!(IdForm::Js.id_with_key(&origin, message.key), id);
        assert_eq!(IdForm::parse(&id), Some((IdForm::Js, origin)));
    }
}

#[test]
fn other_spellings_and_content_hashes_have_no_form() {
    let author = identity(1).peer_id();
    for seqno in ["", "01", "+1", "1 ", "18446744073709551616"] {
        assert_eq!(IdForm::parse(format!("{author}{seqno}").as_bytes()), None, "{seqno}");
    }
    for id in [
        vec![],
        format!("0024{KEY}00000000000001AB").into(),
        format!("0024{KEY}00000000000001ab0").into(),
        format!("00000000000001ab{author}1").into(),
        bytes(&format!("{KEY}00000000000001")),
        [&[0, 22][..], &[7; 30]].concat(),
        vec![b'1'; 1 << 20],
    ] {
        assert_eq!(IdForm::parse(&id), None);
    }
}

#[test]
fn keys_in_ids_are_hashed_up_to_1100_bytes() {
    let id = |head, len: usize| [bytes(head), vec![1; len + 8]].concat();
    assert!(IdForm::parse(&id("0800 12cc08", 1100)).is_some());
    assert!(IdForm::parse(&id("0800 12cd08", 1101)).is_none());
}

proptest! {
    #[test]
    fn every_id_is_read_back_in_its_own_form(
        head in prop::sample::select(&["002408011220", "00250802122102", "00250802122103", "1220"][..]),
        tail in prop_oneof![Just([0; 32]), Just([255; 32]), any::<[u8; 32]>()],
        seqno in prop_oneof![0..11_u64, Just(u64::MAX), any::<u64>()],
    ) {
        let origin = Origin { author: PeerId::from_bytes(&[bytes(head), tail.into()].concat()).unwrap(), seqno };
        for form in IdForm::ALL {
            let expected = if (form, head) == (IdForm::Js, "1220") { IdForm::Go } else { form };
            prop_assert_eq!(IdForm::parse(&form.id(&origin)), Some((expected, origin)));
        }
    }
}
