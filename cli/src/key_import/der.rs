//! Reads keys in DER: PKCS#8 and SEC1. The other structures that OpenSSL writes are recognised and refused.

use pkcs8::{
    ObjectIdentifier, PrivateKeyInfoRef,
    der::{
        Decode, SliceReader, Tag, Tagged,
        asn1::{AnyRef, OctetStringRef},
    },
};
use septa_core::Identity;
use zeroize::Zeroizing;

use super::{Refusal, hex, refusal_of};

/// RFC 8410, section 3.
const ED25519: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.101.112");
/// RFC 5480, section 2.1.1. The parameters name the curve.
const ELLIPTIC_CURVE: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.2.1");
const SECP256K1: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.132.0.10");
/// The order of the curve's group, which identifies it among explicit parameters.
const SECP256K1_ORDER: &str = "00fffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141";
const OTHERS: [(&str, &str); 6] = [
    ("1.2.840.113549.1.1.1", "RSA"),
    ("1.2.840.113549.1.1.10", "RSA"),
    ("1.2.840.10040.4.1", "DSA"),
    ("1.3.101.110", "X25519, which cannot sign"),
    ("1.3.101.111", "X448, which cannot sign"),
    ("1.3.101.113", "Ed448"),
];

/// Maximum number of fields that are read of a sequence. An RSA key has the most.
const MAX_FIELDS: usize = 9;

/// Reads the structure at the start of `der`, after which OpenSSL's `-text` adds a description. `None` if it is unknown.
pub(super) fn read(der: &[u8]) -> Option<Result<Identity, Refusal>> {
    use Tag::{BitString, Integer, OctetString, Sequence};

    let structure = AnyRef::decode(&mut SliceReader::new(der).ok()?).ok()?;
    let tags = Vec::from_iter(fields(structure)?.iter().map(Tagged::tag));
    Some(match tags[..] {
        [Integer, Sequence, OctetString, ..] => pkcs8(&structure.decode_as().ok()?)?,
        [Integer, OctetString, ..] => sec1(structure, None)?,
        [Sequence, OctetString] => Err(Refusal::Encrypted(
            "remove the password from a copy, and import that: openssl pkcs8 -inform DER -in KEY -out COPY",
        )),
        [Integer, Sequence] | [Integer, Sequence, Sequence] => {
            Err(Refusal::Convertible("import a converted copy: openssl pkcs12 -nocerts -nodes -in KEY -out COPY"))
        }
        // A public key, or a certificate.
        [Sequence, BitString] | [Sequence, Sequence, BitString] => Err(Refusal::Public),
        _ if tags == [Integer; MAX_FIELDS] => Err(Refusal::KeyType("RSA".to_owned())),
        _ => return None,
    })
}

fn fields(sequence: AnyRef<'_>) -> Option<Vec<AnyRef<'_>>> {
    sequence.tag().assert_eq(Tag::Sequence).ok()?;
    let mut reader = SliceReader::new(sequence.value()).ok()?;
    Some((0..MAX_FIELDS).map_while(|_| AnyRef::decode(&mut reader).ok()).collect())
}

fn pkcs8(info: &PrivateKeyInfoRef<'_>) -> Option<Result<Identity, Refusal>> {
    let oid = info.algorithm.oid;
    if oid == ELLIPTIC_CURVE {
        return sec1(AnyRef::from_der(info.private_key.as_bytes()).ok()?, info.algorithm.parameters);
    }
    if oid != ED25519 {
        let known = OTHERS.iter().find(|(other, _)| ObjectIdentifier::new(other).is_ok_and(|other| other == oid));
        return Some(Err(Refusal::KeyType(known.map_or_else(|| oid.to_string(), |(_, name)| (*name).to_owned()))));
    }

    // RFC 8410, section 7: the key is an octet string within that of PKCS#8.
    let inner = <&OctetStringRef>::from_der(info.private_key.as_bytes()).ok();
    let seed = inner.and_then(|inner| <[u8; 32]>::try_from(inner.as_bytes()).ok());
    Some(seed.map(Identity::from_ed25519_seed).ok_or_else(wrong_length))
}

/// Reads an `ECPrivateKey` of RFC 5915. The crate `sec1` would refuse the curves of `-param_enc explicit`.
fn sec1<'d>(key: AnyRef<'d>, curve: Option<AnyRef<'d>>) -> Option<Result<Identity, Refusal>> {
    let fields = fields(key)?;
    let optional = |number| {
        let is_wanted = |tag: Tag| tag.is_context_specific() && tag.number().value() == number;
        AnyRef::from_der(fields.iter().find(|field| is_wanted(field.tag()))?.value()).ok()
    };

    if !is_secp256k1(curve.or(optional(0))?) {
        return Some(Err(Refusal::KeyType("ECDSA".to_owned())));
    }
    Some(secp256k1(fields.get(1)?.value(), optional(1)))
}

fn is_secp256k1(curve: AnyRef<'_>) -> bool {
    match fields(curve) {
        Some(explicit) => {
            explicit.get(4).zip(hex(SECP256K1_ORDER)).is_some_and(|(order, known)| order.value() == *known)
        }
        None => curve.decode_as::<ObjectIdentifier>().is_ok_and(|oid| oid == SECP256K1),
    }
}

fn secp256k1(scalar: &[u8], public: Option<AnyRef<'_>>) -> Result<Identity, Refusal> {
    // Some writers leave out leading zeros.
    let mut padded = Zeroizing::new([0; 32]);
    let start = padded.len().checked_sub(scalar.len()).ok_or_else(wrong_length)?;
    padded[start..].copy_from_slice(scalar);
    let identity = Identity::from_secp256k1_bytes(*padded).map_err(refusal_of)?;

    // Every form of a point has x after the count of unused bits and the form's tag. The libp2p encoding ends in x.
    let x = public.and_then(|point| point.value().get(2..34));
    if x.is_some_and(|x| !identity.public_key().to_protobuf().ends_with(x)) {
        return Err(Refusal::Damaged("its public key does not belong to its private key".to_owned()));
    }
    Ok(identity)
}

fn wrong_length() -> Refusal {
    Refusal::Damaged("it is not 32 bytes long".to_owned())
}
