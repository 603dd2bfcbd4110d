//! Records: the traces of RFC 8448, and a peer that has the right key and sends anything.

use alloc::{sync::Arc, vec, vec::Vec};

use super::{keys::TrafficKey, record::*, *};
use crate::{
    Role,
    crypto::{RustCrypto, TAG_LEN},
    testing::providers,
};

fn secret(text: &str) -> TrafficSecret {
    TrafficSecret::from_bytes(&hex::decode(text).unwrap().try_into().unwrap())
}

/// RFC 8448, section 3: the client's application traffic secret, its 50 bytes of data and its alert.
#[test]
fn records_match_rfc_8448() {
    const SECRET: &str = "9e40646ce79a7f9dc05af8889bce6552875afa0b06df0087f792ebb7c17504a5";
    const DATA: &str = "1703030043a23f7054b62c94d0affafe8228ba55cbefacea42f914aa66bcab3f2b9819a8a5b46b395bd54a9a2044\
                        1e2b62974e1f5a6292a2977014bd1e3deae63aeebb21694915e4";
    const ALERT: &str = "1703030013c9872760655666b74d7ff1153efd6db6d0b0e3";
    let content: Vec<u8> = (0..50).collect();
    for provider in providers() {
        let mut sealer = Sealer::new(provider.clone(), CipherSuite::Aes128Gcm, secret(SECRET));
        let (mut framer, mut data, mut alert) = (Framer::new(9), [0; 72], [0; 24]);
        data[5..55].copy_from_slice(&content);
        assert_eq!((framer.data(&mut data, 50), framer.close_notify(&mut alert)), (72, 24));
        sealer.seal(&mut data).unwrap();
        sealer.rest();
        sealer.seal(&mut alert).unwrap();
        assert_eq!((hex::encode(data), hex::encode(alert)), (DATA.into(), ALERT.into()));

        let mut opener = Opener::new(provider, CipherSuite::Aes128Gcm, secret(SECRET), Role::Listener);
        assert_eq!((opener.open(&mut data), opener.open(&mut alert)), (Ok(Content::Ordinary), Ok(Content::End)));
        assert_eq!(opened_content(&data), Some(&content[..]));
    }
}

/// A peer with the right key, and the opener of `role` that receives from it.
struct Peer {
    key: TrafficKey,
    opener: Opener,
}

type Outcome = Result<(Content, Vec<u8>), Error>;

const UPDATE: [u8; 5] = [KEY_UPDATE, 0, 0, 1, 0];
const NOTHING: Outcome = Ok((Content::Ordinary, Vec::new()));
const UNEXPECTED: Outcome = Err(Error::UnexpectedMessage);

impl Peer {
    fn of(role: Role) -> Self {
        let (suite, secret) = (CipherSuite::ChaCha20Poly1305, || TrafficSecret::from_bytes(&[7; 32]));
        let provider = Arc::new(RustCrypto);
        Self {
            key: TrafficKey::new(provider.clone(), suite, secret()),
            opener: Opener::new(provider, suite, secret(), role),
        }
    }

    fn seal(&mut self, inner: &[u8]) -> Vec<u8> {
        let [high, low] = u16::try_from(inner.len() + TAG_LEN).unwrap().to_be_bytes();
        let (header, mut inner) = ([APPLICATION_DATA, 3, 3, high, low], inner.to_vec());
        let (key, nonce) = self.key.next().unwrap();
        let tag = key.seal_in_place(&nonce, &header, &mut inner);
        [&header[..], &inner, &tag].concat()
    }

    fn open(&mut self, mut record: Vec<u8>) -> Outcome {
        let content = self.opener.open(&mut record)?;
        Ok((content, if content == Content::End { Vec::new() } else { opened_content(&record).unwrap().to_vec() }))
    }

    fn send(&mut self, content_type: u8, content: &[u8]) -> Outcome {
        let record = self.seal(&[content, &[content_type]].concat());
        self.open(record)
    }

    fn is_heard(&mut self) -> bool {
        self.send(APPLICATION_DATA, b"data") == Ok((Content::Ordinary, b"data".to_vec()))
    }
}

#[test]
fn padding_is_removed_and_zeros_in_the_content_stay() {
    let mut peer = Peer::of(Role::Dialer);
    let record = peer.seal(&[1, 0, 0, APPLICATION_DATA, 0, 0, 0]);
    assert_eq!(peer.open(record), Ok((Content::Ordinary, vec![1, 0, 0])));
    let only_padding = peer.seal(&[0; 9]);
    assert_eq!(peer.open(only_padding), UNEXPECTED);
}

#[test]
fn a_changed_repeated_or_skipped_record_is_refused_for_good() {
    for at in 0..OVERHEAD + 2 {
        let mut peer = Peer::of(Role::Dialer);
        let record = peer.seal(&[1, 2, APPLICATION_DATA]);
        let mut changed = record.clone();
        changed[at] ^= 1;
        let error = peer.open(changed).unwrap_err();
        assert_eq!(error, if at == 0 { Error::InvalidRecord } else { Error::Decrypt });
        assert_eq!(peer.open(record), Err(error));
    }
    for order in [[0, 0], [0, 2]] {
        let mut peer = Peer::of(Role::Dialer);
        let records = [(); 3].map(|()| peer.seal(&[APPLICATION_DATA]));
        assert_eq!(order.map(|number| peer.open(records[number].clone())), [NOTHING, Err(Error::Decrypt)]);
    }
}

#[test]
fn a_record_can_hold_16_kib_and_a_longer_one_is_refused_by_its_header() {
    let mut peer = Peer::of(Role::Dialer);
    assert_eq!(peer.send(APPLICATION_DATA, &[1; MAX_PLAINTEXT]).unwrap().1.len(), MAX_PLAINTEXT);
    let (long, short) = (peer.seal(&[APPLICATION_DATA; MAX_PLAINTEXT + 2]), peer.seal(&[]));
    assert!(peer.opener.awaits(&long[..4]) && !peer.opener.awaits(&long[..5]) && !peer.opener.awaits(&short[..5]));
    assert_eq!(peer.open(long), Err(Error::InvalidRecord));
}

#[test]
fn a_key_update_changes_the_key_however_it_is_split() {
    for (cut, request) in (0..5).flat_map(|cut| [(cut, 0), (cut, 1)]) {
        let (mut peer, update) = (Peer::of(Role::Listener), [KEY_UPDATE, 0, 0, 1, request]);
        if cut > 0 {
            assert_eq!(peer.send(HANDSHAKE, &update[..cut]), NOTHING);
        }
        let content = if request == 1 { Content::UpdateRequest } else { Content::Ordinary };
        assert_eq!(peer.send(HANDSHAKE, &update[cut..]), Ok((content, Vec::new())));
        peer.key.update();
        assert!(peer.is_heard());
    }
    let mut keeps_its_key = Peer::of(Role::Listener);
    assert_eq!(keeps_its_key.send(HANDSHAKE, &UPDATE), NOTHING);
    assert!(!keeps_its_key.is_heard());
}

#[test]
fn a_dialer_skips_tickets_however_they_are_split() {
    let ticket = [&[NEW_SESSION_TICKET, 0, 1, 4][..], &[KEY_UPDATE; 260]].concat();
    let messages = [&ticket[..], &[NEW_SESSION_TICKET, 0, 0, 0], &ticket, &UPDATE].concat();
    for cut in 1..messages.len() {
        let mut peer = Peer::of(Role::Dialer);
        assert_eq!(
            [peer.send(HANDSHAKE, &messages[..cut]), peer.send(HANDSHAKE, &messages[cut..])],
            [NOTHING, NOTHING]
        );
        peer.key.update();
        assert!(peer.is_heard());
    }
    assert_eq!(Peer::of(Role::Listener).send(HANDSHAKE, &ticket), UNEXPECTED);
}

#[test]
fn other_messages_are_unexpected() {
    let cases: [(u8, &[u8]); 9] = [
        (HANDSHAKE, &[]),
        (HANDSHAKE, &[KEY_UPDATE, 0, 0, 1, 2]),
        (HANDSHAKE, &[KEY_UPDATE, 0, 0, 2, 0, 0]),
        (HANDSHAKE, &[KEY_UPDATE, 0, 0, 1, 0, NEW_SESSION_TICKET]),
        // A CertificateRequest.
        (HANDSHAKE, &[13, 0, 0, 0]),
        (CHANGE_CIPHER_SPEC, &[1]),
        (ALERT, &[1]),
        (ALERT, &[1, 0, 1, 0]),
        (24, &[1]),
    ];
    for (content_type, content) in cases {
        assert_eq!(Peer::of(Role::Dialer).send(content_type, content), UNEXPECTED, "{content_type} {content:?}");
    }
    let mut peer = Peer::of(Role::Dialer);
    assert_eq!([peer.send(HANDSHAKE, &UPDATE[..2]), peer.send(APPLICATION_DATA, b"x")], [NOTHING, UNEXPECTED]);
}

#[test]
fn alerts_end_the_input_whatever_their_level() {
    let alert = |description| Peer::of(Role::Dialer).send(ALERT, &[1, description]);
    assert_eq!(alert(90), NOTHING);
    assert_eq!(alert(80), Err(Error::Alert(Alert(80))));
    assert_eq!(alert(42), Err(Error::CertificateRefused(Alert(42))));
    let (mut peer, end) = (Peer::of(Role::Dialer), Ok((Content::End, Vec::new())));
    assert_eq!([peer.send(ALERT, &[2, 0]), peer.send(APPLICATION_DATA, b"late")], [end.clone(), end]);
}

#[test]
fn records_without_data_are_limited_and_data_resets_the_count() {
    let endless_ticket = [NEW_SESSION_TICKET, 0xff, 0xff, 0xff];
    let floods: [(u8, &[u8]); 4] =
        [(APPLICATION_DATA, &[]), (HANDSHAKE, &UPDATE), (HANDSHAKE, &endless_ticket), (ALERT, &[1, 90])];
    for (content_type, content) in floods {
        let mut peer = Peer::of(Role::Dialer);
        assert_eq!(peer.send(APPLICATION_DATA, &[]), NOTHING);
        assert!(peer.is_heard());
        for _ in 0..MAX_RECORDS_WITHOUT_DATA {
            assert_eq!(peer.send(content_type, content), NOTHING);
            if content == UPDATE {
                peer.key.update();
            }
        }
        assert_eq!(peer.send(content_type, content), Err(Error::Flood));
    }
}

/// Takes every record and never finishes.
struct Endless;

impl Handshake for Endless {
    fn handle_record(&mut self, record: &[u8]) -> Result<Option<Finished>, Error> {
        assert_eq!(record_len(record), Some(record.len()));
        Ok(None)
    }

    fn drain_into(&mut self, _: &mut Vec<u8>) {}
}

#[test]
fn a_handshake_can_be_as_long_as_the_limit_and_a_longer_one_is_refused_by_a_header() {
    let feed = |mut data: &[u8]| {
        let mut exchange = RecordSplitter::new(alloc::boxed::Box::new(Endless));
        while !data.is_empty() {
            data = &data[exchange.handle_recv(data)?.0..];
        }
        Ok(())
    };
    let record = |len: usize| [&[HANDSHAKE, 3, 3], &(len as u16 - 5).to_be_bytes()[..], &vec![0; len - 5]].concat();
    let half = MAX_HANDSHAKE_LEN / 2;
    assert_eq!(feed(&[record(5), record(half - 5), record(half)].concat()), Ok(()));
    assert_eq!(feed(&[&record(half), &record(half + 1)[..5]].concat()), Err(Error::HandshakeTooLong));
    assert_eq!(feed(b"G"), Err(Error::InvalidRecord));
}
