//! The decoders of gossipsub.

use alloc::vec::Vec;

use septa_core::{crypto::RustCrypto, testing::identity};

use crate::gossip::wire::{self, Control, IdForm, KeyCache, Message, Rpc, RpcBuilder, Validity};

/// Decodes an RPC. Its entries must survive encoding, and the builder must predict its size.
pub fn gossip_rpc(data: &[u8]) {
    let Ok(rpc) = Rpc::decode(data) else { return };
    let frame = encode(rpc);
    let again = Rpc::decode(&frame).expect("our own encoding");
    assert!(rpc.subscriptions().eq(again.subscriptions()));
    assert!(rpc.messages().eq(again.messages()));
    assert_eq!(rpc.controls().count(), again.controls().count());
    assert_eq!(encode(again), frame);
}

fn encode(rpc: Rpc<'_>) -> Vec<u8> {
    let mut builder = RpcBuilder::new();
    for subscription in rpc.subscriptions() {
        builder.subscription(subscription.topic, subscription.subscribe);
    }
    for control in rpc.controls() {
        match control {
            Control::IHave { topic, ids } => builder.ihave(topic, ids),
            Control::IWant { ids } => builder.iwant(ids),
            Control::Graft { topic } => builder.graft(topic),
            Control::Prune { topic, backoff } => builder.prune(topic, backoff.unwrap_or(0)),
            Control::IDontWant { ids } => builder.idontwant(ids),
        };
    }
    let control_len = builder.len();
    for message in rpc.messages() {
        builder.message(message.encoded);
    }
    assert_eq!(builder.control_len(), control_len);
    let (len, frame) = (builder.len(), builder.finish());
    assert_eq!(frame.len(), len);
    frame
}

/// Judges the input as a message, and as a mask over a signed message. No change of content may stay valid.
pub fn gossip_message(data: &[u8]) {
    let mut keys = KeyCache::default();
    if let Ok(message) = Message::decode(data) {
        let validity = message.check_signed(&mut keys);
        assert_eq!(message.check_signed(&mut keys), validity, "the cache changed the verdict");
        if validity == Validity::Valid {
            assert!(message.origin().is_some() && message.check_unsigned() != Validity::Valid);
        }
    }

    let genuine = wire::signed(&identity(1), &RustCrypto, 1, b"topic", b"hi");
    let mut altered = genuine.clone();
    altered.resize(genuine.len().max(data.len()), 0);
    altered.iter_mut().zip(data).for_each(|(byte, mask)| *byte ^= mask);
    let (genuine, Ok(altered)) = (Message::decode(&genuine).unwrap(), Message::decode(&altered)) else { return };
    if altered.check_signed(&mut keys) == Validity::Valid {
        assert_eq!((altered.origin(), altered.topic, altered.data), (genuine.origin(), genuine.topic, genuine.data));
    } else {
        assert_ne!(altered, genuine);
    }
}

/// Reads a message id. It must have one spelling, and name the same message in every other form.
pub fn gossip_id(data: &[u8]) {
    let Some((form, origin)) = IdForm::parse(data) else { return };
    let key = (form == IdForm::Js).then(|| &data[..data.len() - size_of::<u64>()]);
    assert_eq!(form.id_with_key(&origin, key), data);
    for other in IdForm::ALL {
        let (read_form, read) = IdForm::parse(&other.id_with_key(&origin, key)).expect("our own id");
        assert_eq!(read, origin);
        assert!(read_form == other || (other, read_form, key) == (IdForm::Js, IdForm::Go, None));
    }
}
