//! TLS certificates and records against arbitrary bytes, and a peer that has the right key.

use alloc::{sync::Arc, vec, vec::Vec};
use core::time::Duration;

use super::{Input, fast_crypto::FastCrypto};
use crate::{
    Role,
    connection::RecordOpener,
    crypto::{Provider, RustCrypto},
    tls::{self, CipherSuite, MAX_RECORDS_WITHOUT_DATA, Opener, PeerCertificate, TrafficKey, TrafficSecret},
};

/// Fuzzes the certificate reader.
///
/// Input: a time, then a certificate. The time can only turn a certificate down for its dates. An accepted certificate
/// contains its identity key, and is refused with a byte more or less.
pub fn tls_certificate(data: &[u8]) {
    let mut input = Input::new(data);
    let (time, der) = (Duration::from_secs(input.u64()), input.rest());
    let verify = |der: &[u8], time| PeerCertificate::verify(der, &RustCrypto, time).map(|it| it.public_key().clone());
    let (timeless, timed) = (verify(der, None), verify(der, Some(time)));
    assert!(
        timed == timeless || matches!(timed, Err(tls::CertificateError::Expired | tls::CertificateError::NotValidYet))
    );
    if let Ok(key) = timeless {
        let key = key.to_protobuf();
        assert!(der.windows(key.len()).any(|window| window == key));
        assert!(verify(&der[..der.len() - 1], None).is_err() && verify(&[der, &[0]].concat(), None).is_err());
    }
}

/// Fuzzes the record opener.
///
/// Input: the role, then records with any content type, content and padding, which are sealed correctly; raw bytes
/// can come between them. However the stream is split, the opener must deliver what a model does that keeps whole
/// messages, and must end exactly if the model does.
pub fn tls_record(data: &[u8]) {
    let mut input = Input::new(data);
    let role = if input.bool() { Role::Dialer } else { Role::Listener };
    let (provider, suite): (Arc<dyn Provider>, _) = (Arc::new(FastCrypto), CipherSuite::ChaCha20Poly1305);
    let secret = || TrafficSecret::from_bytes(&[7; 32]);
    let mut key = TrafficKey::new(provider.clone(), suite, secret());
    let (mut model, mut wire, mut is_garbled) = (Model::default(), Vec::new(), false);
    for _ in 0..input.byte() {
        let (choice, len) = (input.byte(), input.byte());
        let content = input.bytes(len.into());
        if choice == u8::MAX {
            wire.extend_from_slice(content);
            is_garbled = true;
            break;
        }
        let content_type = 20 + choice % 5;
        let mut inner = [content, &[content_type], &vec![0; usize::from(choice >> 5)]].concat();
        let [high, low] = u16::try_from(inner.len() + 16).unwrap().to_be_bytes();
        let (header, (cipher, nonce)) = ([23, 3, 3, high, low], key.next().unwrap());
        let tag = cipher.seal_in_place(&nonce, &header, &mut inner);
        wire.extend([&header[..], &inner, &tag].concat());
        if model.take(role, content_type, content) {
            key.update();
        }
    }

    let mut opener = RecordOpener::of_tls(Opener::new(provider, suite, secret(), role));
    let (mut delivered, mut has_ended, mut wants_update) = (Vec::new(), false, false);
    input.cut(&wire, |piece| {
        let mut piece = piece.to_vec();
        let opened = opener.open(&mut piece);
        opened.plaintexts().into_iter().flatten().for_each(|plaintext| delivered.extend_from_slice(plaintext));
        has_ended |= opened.end.is_some();
        wants_update |= opened.wants_key_update;
        assert!(opener.partial_len() < tls::MAX_PLAINTEXT + tls::OVERHEAD);
        opener.rest();
    });
    // The checksum of the fast cipher is easy to forge, so raw bytes can be a valid record.
    if is_garbled {
        assert!(delivered.starts_with(&model.data) && has_ended >= model.has_ended);
    } else {
        assert_eq!((delivered, has_ended, wants_update), (model.data, model.has_ended, model.wants_update));
    }
}

#[derive(Default)]
struct Model {
    data: Vec<u8>,
    /// The start of a handshake message.
    message: Vec<u8>,
    without_data: u8,
    has_ended: bool,
    wants_update: bool,
}

impl Model {
    /// Takes a record, and returns whether the next one has a new key.
    fn take(&mut self, role: Role, content_type: u8, content: &[u8]) -> bool {
        if self.has_ended {
            return false;
        }
        let mut request = None;
        self.without_data += 1;
        match (content_type, content) {
            (22, [_, ..]) => request = self.handshake(role, content),
            _ if !self.message.is_empty() => self.has_ended = true,
            (23, []) | (21, [_, 90]) => {}
            (23, data) => {
                self.data.extend_from_slice(data);
                self.without_data = 0;
            }
            _ => self.has_ended = true,
        }
        self.has_ended |= self.without_data > MAX_RECORDS_WITHOUT_DATA;
        self.wants_update |= request == Some(1) && !self.has_ended;
        request.is_some()
    }

    /// Returns the byte of a KeyUpdate, if one ends here.
    fn handshake(&mut self, role: Role, content: &[u8]) -> Option<u8> {
        self.message.extend_from_slice(content);
        loop {
            match self.message[..] {
                [24, 0, 0, 1, request @ (0 | 1)] => {
                    self.message.clear();
                    return Some(request);
                }
                [4, high, middle, low, ..] if role == Role::Dialer => {
                    let len = 4 + u32::from_be_bytes([0, high, middle, low]) as usize;
                    self.message = self.message.get(len..)?.to_vec();
                }
                [] | [_] | [_, _] | [_, _, _] | [24, 0, 0, 1] => return None,
                _ => {
                    self.has_ended = true;
                    return None;
                }
            }
        }
    }
}
