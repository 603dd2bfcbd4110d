//! The specification's certificates, our own, and forgeries that break one rule each.

use alloc::{string::ToString, vec, vec::Vec};
use core::{assert_matches, time::Duration};

use super::{der::*, *};
use crate::{
    Seed,
    crypto::RustCrypto,
    testing::{identity, providers},
    tls::CertificateError::{self, *},
};

/// 2026-01-01.
const NOW: Duration = Duration::from_secs(1_767_225_600);

fn own(seed: u8) -> Certificate {
    Certificate::generate(&identity(1), &RustCrypto, Seed::from_bytes([seed; 32]))
}

/// The verdict that all providers reach.
fn verdict(der: &[u8], now: Option<Duration>) -> Result<crate::PeerId, CertificateError> {
    let verify = |provider: &dyn crate::crypto::Provider| {
        PeerCertificate::verify(der, provider, now).map(|certificate| certificate.public_key().peer_id())
    };
    let verdict = verify(&RustCrypto);
    providers().iter().for_each(|provider| assert_eq!(verify(&**provider), verdict, "{provider:?}"));
    verdict
}

/// The parts of a certificate of identity 1 whose key is the Ed25519 key of identity 9.
#[derive(Clone)]
struct Forgery {
    version: &'static [u8],
    algorithm: &'static [u8],
    validity: [&'static str; 2],
    before_extensions: Vec<u8>,
    extensions: Vec<Vec<u8>>,
    signer: u8,
}

fn key_info(number: u8) -> Vec<u8> {
    let key = element(BIT_STRING, &[&[0], identity(number).public_key().ed25519_bytes().unwrap()]);
    element(SEQUENCE, &[&element(SEQUENCE, &[ED25519]), &key])
}

fn extension(id: &[u8], is_critical: bool, value: &[u8]) -> Vec<u8> {
    let critical = if is_critical { element(BOOLEAN, &[&[0xff]]) } else { Vec::new() };
    element(SEQUENCE, &[&element(OID, &[id]), &critical, &element(OCTET_STRING, &[value])])
}

/// The extension with which identity 1 claims the key of identity `claimed`.
fn claim(claimed: u8, is_critical: bool) -> Vec<u8> {
    let signature = identity(1).sign(&RustCrypto, &signing_input(&key_info(claimed)));
    let parts =
        [identity(1).public_key().to_protobuf(), signature.to_vec()].map(|part| element(OCTET_STRING, &[&part]));
    extension(LIBP2P_EXTENSION, is_critical, &element(SEQUENCE, &[&parts.concat()]))
}

fn honest() -> Forgery {
    Forgery {
        version: V3,
        algorithm: ED25519,
        validity: ["750101000000Z", "40960101000000Z"],
        before_extensions: Vec::new(),
        extensions: vec![claim(9, false)],
        signer: 9,
    }
}

impl Forgery {
    fn der(&self) -> Vec<u8> {
        let time = |text: &str| element(if text.len() == 13 { UTC_TIME } else { GENERALIZED_TIME }, &[text.as_bytes()]);
        let (algorithm, name) = (element(SEQUENCE, &[self.algorithm]), element(SEQUENCE, &[]));
        let extensions = if self.extensions.is_empty() {
            Vec::new()
        } else {
            element(EXTENSIONS, &[&element(SEQUENCE, &[&self.extensions.concat()])])
        };
        let fields: [&[u8]; 9] = [
            &element(VERSION, &[self.version]),
            &element(INTEGER, &[&[1]]),
            &algorithm,
            &name,
            &element(SEQUENCE, &[&self.validity.map(time).concat()]),
            &name,
            &key_info(9),
            &self.before_extensions,
            &extensions,
        ];
        let signed = element(SEQUENCE, &fields);
        let signature = element(BIT_STRING, &[&[0], &identity(self.signer).sign(&RustCrypto, &signed)]);
        element(SEQUENCE, &[&signed, &algorithm, &signature])
    }

    fn at(&self, now: Duration) -> Result<(), CertificateError> {
        verdict(&self.der(), Some(now)).map(|peer| assert_eq!(peer, identity(1).peer_id()))
    }
}

#[test]
fn the_certificates_of_the_specification_get_their_verdicts() {
    let vectors: Vec<_> =
        include_str!("vectors.txt").lines().skip(1).map(|line| line.split_once(' ').unwrap()).collect();
    assert_eq!(vectors.len(), 4);
    for (peer, der) in vectors {
        let expected = if peer == "invalid" { Err(BadSignature) } else { Ok(peer.to_string()) };
        assert_eq!(verdict(&hex::decode(der).unwrap(), Some(NOW)).map(|peer| peer.to_string()), expected);
    }
}

#[test]
fn our_certificate_follows_from_the_seed_and_its_key_signs() {
    assert_eq!(own(1).as_der(), own(1).as_der());
    assert_ne!(own(1).as_der(), own(2).as_der());
    for provider in providers() {
        let read = PeerCertificate::verify(own(1).as_der(), &*provider, Some(NOW)).unwrap();
        assert_eq!((read.public_key(), read.scheme()), (identity(1).public_key(), SignatureScheme::EcdsaP256Sha256));
        assert_eq!(read.verify_signature(&*provider, b"hello", &own(1).sign(b"hello")), Ok(()));
        assert_eq!(read.verify_signature(&*provider, b"hullo", &own(1).sign(b"hello")), Err(BadSignature));
        assert_eq!(read.verify_signature(&*provider, b"hello", &own(2).sign(b"hello")), Err(BadSignature));
    }
}

#[test]
fn no_byte_of_a_certificate_can_be_changed_cut_off_or_added() {
    let der = own(1).as_der().to_vec();
    for at in 0..der.len() {
        let mut changed = der.clone();
        changed[at] ^= 1 << (at % 8);
        assert!(verdict(&changed, None).is_err(), "byte {at}");
        assert_eq!(verdict(&der[..at], None), Err(Malformed));
    }
    assert_eq!(verdict(&[&der[..], &[0]].concat(), None), Err(Malformed));
}

#[test]
fn each_broken_rule_is_named() {
    let other = |is_critical| extension(&[0x55, 0x1d, 0x13], is_critical, &[]);
    let unknown_key = element(SEQUENCE, &[&element(OCTET_STRING, &[&[8, 9, 18, 0]]), &element(OCTET_STRING, &[])]);
    let with = |extensions| Forgery { extensions, ..honest() };
    let cases = [
        (honest(), Ok(())),
        (with(vec![other(false), claim(9, true)]), Ok(())),
        (with(vec![claim(9, false), other(true)]), Err(CriticalExtension)),
        (with(vec![]), Err(NoIdentity)),
        (with(vec![other(false)]), Err(NoIdentity)),
        (with(vec![claim(9, false), claim(9, false)]), Err(NoIdentity)),
        (with(vec![claim(8, false)]), Err(BadSignature)),
        (Forgery { signer: 8, ..honest() }, Err(BadSignature)),
        (Forgery { algorithm: ECDSA_SHA256, ..honest() }, Err(UnsupportedAlgorithm)),
        (Forgery { version: &[INTEGER, 1, 1], ..honest() }, Err(Malformed)),
        // An issuerUniqueID.
        (Forgery { before_extensions: vec![0x81, 2, 0, 7], ..honest() }, Err(Malformed)),
    ];
    for (number, (forgery, expected)) in cases.iter().enumerate() {
        assert_eq!(forgery.at(NOW), *expected, "case {number}");
    }
    assert_matches!(with(vec![extension(LIBP2P_EXTENSION, false, &unknown_key)]).at(NOW), Err(IdentityKey(_)));
}

#[test]
fn a_certificate_can_be_as_long_as_the_limit_and_no_longer() {
    let padded = |len| Forgery { extensions: vec![claim(9, false), extension(&[1], false, &vec![0; len])], ..honest() };
    let longest = 1000 + MAX_CERTIFICATE_LEN - padded(1000).der().len();
    assert_eq!((padded(longest).der().len(), padded(longest).at(NOW)), (MAX_CERTIFICATE_LEN, Ok(())));
    assert_eq!(padded(longest + 1).at(NOW), Err(Malformed));
}

#[test]
fn a_certificate_is_valid_from_its_first_to_its_last_second() {
    // From `date -u +%s`.
    let times = [
        ("700101000001Z", 1),
        ("000229120000Z", 951_825_600),
        ("491231235959Z", 2_524_607_999),
        ("20240301000000Z", 1_709_251_200),
        ("21000301000000Z", 4_107_542_400),
        ("99991231235959Z", 253_402_300_799),
    ];
    for (text, second) in times {
        let forgery = Forgery { validity: [text, text], ..honest() };
        let verdicts = [second - 1, second, second + 1].map(|second| forgery.at(Duration::from_secs(second)));
        assert_eq!(verdicts, [Err(NotValidYet), Ok(()), Err(Expired)], "{text}");
        assert!(verdict(&forgery.der(), None).is_ok());
    }
    assert_eq!(Forgery { validity: ["500101000000Z", "500101000000Z"], ..honest() }.at(Duration::ZERO), Err(Expired));
}

#[test]
fn impossible_times_are_malformed() {
    let texts = [
        "21000229000000Z",
        "20261301000000Z",
        "20260001000000Z",
        "20260100000000Z",
        "20260431000000Z",
        "20260101240000Z",
        "20260101006000Z",
        "20260101000060Z",
        "2026010100000-Z",
        "20260101000000.5Z",
        "202601010000000",
        "Z",
    ];
    for text in texts {
        assert_eq!(Forgery { validity: ["750101000000Z", text], ..honest() }.at(NOW), Err(Malformed), "{text}");
    }
}

#[test]
fn a_length_has_only_its_shortest_encoding() {
    for len in [0, 127, 128, 255, 256, 9000] {
        let content = vec![7; len];
        assert_eq!(Reader(&element(OID, &[&content])).last(OID), Ok(&content[..]));
    }
    for (header, len) in [(&[0x81, 127][..], 127), (&[0x82, 0, 255], 255), (&[0x83, 0, 1, 0], 256), (&[0x80], 2)] {
        assert_eq!(Reader(&[&[OID], header, &vec![0; len]].concat()).last(OID), Err(Malformed));
    }
}
