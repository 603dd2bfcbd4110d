//! The same key in every format, and keys that are no identity.

use std::assert_matches;

use pkcs8::SecretDocument;

use super::*;

/// The peer of `tests/keys/ed25519.pkcs8.pem`, as its IPFS configuration names it.
const PEER: &str = "12D3KooWPprZWDYg83FDeSwevrHEEY2QkkLtgugUZ2nF8bxTAawn";
const SEED: &str = "73cc3a3f052bb849391001fbd335a170b7737fb676122034dd9d18e717024df7";

fn bytes(digits: &str) -> Vec<u8> {
    hex(digits).unwrap().to_vec()
}

fn peer(file: &[u8]) -> Result<String, Refusal> {
    read(file).map(|identity| identity.peer_id().to_string())
}

#[test]
fn one_key_in_every_format_is_the_same_identity() {
    let pem = include_bytes!("../../tests/keys/ed25519.pkcs8.pem");
    let protobuf = read(pem).unwrap().to_protobuf();
    let base64 = Base64Unpadded::encode_string(&protobuf);
    let digits: String = protobuf.iter().map(|byte| format!("{byte:02x}")).collect();
    let utf16: Vec<u8> = format!("\u{feff}{base64}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let crlf = String::from_utf8_lossy(pem).replace('\n', " \r\n");
    for (name, file) in [
        ("PKCS#8", pem.to_vec()),
        ("PKCS#8 from Windows, after a note", format!("Bag Attributes\r\n{crlf}").into_bytes()),
        ("PKCS#8 in DER", SecretDocument::from_pem(str::from_utf8(pem).unwrap()).unwrap().1.as_bytes().to_vec()),
        ("libp2p", protobuf.to_vec()),
        ("base64", format!("{base64}=\n").into_bytes()),
        ("base64 without padding", base64.clone().into_bytes()),
        ("base64 from Windows", utf16),
        ("IPFS configuration", include_bytes!("../../tests/keys/ipfs-config.json").to_vec()),
        ("ipfs-cluster", format!(r#"{{"id": "{PEER}", "private_key": "{base64}="}}"#).into_bytes()),
        ("libp2p in hex", digits.clone().into_bytes()),
        ("raw seed", bytes(SEED)),
        ("seed in hex", format!("0x{}\n", SEED.to_uppercase()).into_bytes()),
        ("seed and public key", protobuf[4..].to_vec()),
        ("seed and public key in hex", digits.as_bytes()[8..].to_vec()),
    ] {
        assert_eq!(peer(&file).as_deref(), Ok(PEER), "{name}");
    }
    let openssh = read(include_bytes!("../../tests/keys/ed25519.openssh")).unwrap();
    // The public key as `ssh-keygen` has written it.
    let public = bytes("f6857bca9424128ea3efdcf005d1e82121c2ec1de41a782ba64245e6cc5a9f50");
    assert!(openssh.public_key().to_protobuf().ends_with(&public));
}

#[test]
#[cfg(feature = "secp256k1")]
fn a_secp256k1_key_is_read_in_each_form_that_openssl_writes() {
    // As `openssl pkey -text` prints it.
    let scalar = b"ec22927a2a8180228073b8f6b4d0a7998dbf61612a40e80032414e0a0ecd350e";
    let expected = read_as(scalar, KeyType::Secp256k1).unwrap().peer_id().to_string();
    let sec1 = include_str!("../../tests/keys/secp256k1.sec1.pem");
    let mut der = *include_bytes!("../../tests/keys/secp256k1.compressed.der");
    for (name, file) in [
        ("SEC1 after its curve", sec1.as_bytes()),
        ("pasted on one line", sec1.replace('\n', " ").as_bytes()),
        ("DER", &der),
        ("DER with -text", &[&der[..], b"Private-Key: (256 bit)\n"].concat()),
        ("explicit curve", include_bytes!("../../tests/keys/secp256k1.explicit.pem")),
        ("PKCS#8 with -text", include_bytes!("../../tests/keys/secp256k1.pkcs8.pem")),
        ("PKCS#8 of 64 bytes", include_bytes!("../../tests/keys/secp256k1.no-public.der")),
    ] {
        assert_eq!(peer(file).as_ref(), Ok(&expected), "{name}");
        assert!(!has_further_keys(file), "{name}");
    }
    assert!(has_further_keys(sec1.repeat(2).as_bytes()));

    der[20] ^= 1;
    assert_matches!(peer(&der), Err(Refusal::Damaged(_)));
}

#[test]
fn keys_of_other_types_are_named() {
    let libp2p = |key_type: u8| [&[8, key_type, 0x12, 32][..], &[1; 32]].concat();
    for (file, name) in [
        (include_bytes!("../../tests/keys/rsa.pkcs8.pem").to_vec(), "RSA"),
        (include_bytes!("../../tests/keys/rsa.pkcs1.pem").to_vec(), "RSA"),
        (include_bytes!("../../tests/keys/ec.pkcs8.pem").to_vec(), "ECDSA"),
        (include_bytes!("../../tests/keys/ec.explicit.pem").to_vec(), "ECDSA"),
        (include_bytes!("../../tests/keys/ec.sec1.pem").to_vec(), "ECDSA"),
        (include_bytes!("../../tests/keys/rsa.openssh").to_vec(), "ssh-rsa"),
        (include_bytes!("../../tests/keys/ecdsa.openssh").to_vec(), "ecdsa-sha2-nistp256"),
        (libp2p(0), "RSA"),
        (libp2p(3), "ECDSA"),
    ] {
        assert_eq!(peer(&file), Err(Refusal::KeyType(name.to_owned())));
    }
}

#[test]
fn what_is_no_private_key_is_told_apart() {
    for encrypted in [
        &include_bytes!("../../tests/keys/ed25519.encrypted.pem")[..],
        include_bytes!("../../tests/keys/ed25519.encrypted.openssh"),
        include_bytes!("../../tests/keys/ed25519.encrypted.der"),
        include_bytes!("../../tests/keys/secp256k1.encrypted.pem"),
    ] {
        assert_matches!(peer(encrypted), Err(Refusal::Encrypted(_)));
    }
    assert_matches!(peer(include_bytes!("../../tests/keys/ed25519.p12")), Err(Refusal::Convertible(_)));
    let unmarked = Vec::from_iter(SEED.encode_utf16().flat_map(u16::to_le_bytes));
    assert!(peer(&unmarked).unwrap_err().hint().contains("UTF-16 without a byte-order mark"));
    let public = [&[8, 1, 0x12, 32][..], &[1; 32]].concat();
    for public in [
        &b"ssh-ed25519 AAAA me"[..],
        include_bytes!("../../tests/keys/ed25519.public.pem"),
        include_bytes!("../../tests/keys/ed25519.public.der"),
        &public,
    ] {
        assert_eq!(peer(public), Err(Refusal::Public));
    }
    let pem = include_str!("../../tests/keys/ed25519.pkcs8.pem");
    for damaged in [&pem[..60], &pem.replace("MC4", "MC5"), &"ab".repeat(64)] {
        assert_matches!(
            peer(damaged.as_bytes()),
            Err(Refusal::Damaged(_)),
            "{damaged}: {:?}",
            peer(damaged.as_bytes())
        );
    }
    for unknown in ["", "notes", "{}", "-----BEGIN DH PARAMETERS-----", "PuTTY", "0x12", &SEED[..43]] {
        assert_eq!(peer(unknown.as_bytes()), Err(Refusal::Unknown), "{unknown}");
    }
}
