//! An RSA key for tests, because generating one is slow without optimisation.

/// Returns the RSA key of the libp2p peer-ids spec, converted from PKCS#1 to PKCS#8.
///
/// PKCS#8 (RFC 5958) holds the version, the algorithm and the key.
pub fn rsa_key() -> Vec<u8> {
    let vectors = include_str!("../../core/tests/vectors/peer_id_vectors.json");
    // The message starts with the key type and the length, 2350 bytes.
    let (_, digits) = vectors.split_once("\"080012ae12").unwrap();
    let (digits, _) = digits.split_once('"').unwrap();
    let key: Vec<u8> =
        (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap()).collect();
    let long = |tag: u8, content: &[u8]| {
        let [high, low] = u16::try_from(content.len()).unwrap().to_be_bytes();
        [&[tag, 0x82, high, low], content].concat()
    };
    let version = [0x02, 0x01, 0x00];
    let algorithm = [0x30, 0x0d, 0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x01, 0x05, 0x00];
    long(0x30, &[&version[..], &algorithm, &long(0x04, &key)].concat())
}
