//! Recognises the private keys that Septa and common tools write.

use std::{
    fmt::Display,
    fs::File,
    io::{self, Read},
    path::Path,
};

use base64ct::{Base64, Encoding};
use flate2::read::GzDecoder;
use septa_core::{Identity, group::Key};

use crate::{
    failure::Failure,
    key_import::{self, Refusal},
    output::warn,
    small_file,
};

/// Number of bytes that are searched at the start of each file. A key with its chain of certificates fits.
const HEAD_LEN: u64 = 64 << 10;
/// Maximum length of a name in a crate that is read, in bytes.
const MAX_NAME_LEN: u64 = 4096;
/// Length of the file that `septa key new` writes: 64 digits and a line end.
const TEAM_KEY_LEN: usize = 65;

#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Secret {
    TeamKey,
    Identity,
    KeyLog,
    /// The key of another program. Projects keep such keys for their tests.
    PrivateKey,
}

impl Secret {
    /// Whether it is published with [`Intent::Listed`].
    pub(super) fn can_be_listed(self) -> bool {
        self == Self::PrivateKey
    }
}

/// How sure it is that the user wants to publish a file.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Intent {
    Unknown,
    /// Git tracks it, or cargo has packed it.
    Listed,
    /// `--no-ignore` was given.
    Forced,
}

/// Fails if a file holds a key, or warns if that is probably meant. `name` is its name in the package.
pub(super) fn check(
    path: &Path,
    name: &Path,
    intent: Intent,
    advice: impl Fn(Secret) -> String,
) -> Result<(), Failure> {
    let read = || {
        let file = File::open(path)?;
        #[cfg(unix)]
        let is_private = std::os::unix::fs::MetadataExt::mode(&file.metadata()?) & 0o077 == 0;
        #[cfg(not(unix))]
        let is_private = false;
        Ok((head(file, HEAD_LEN)?, is_private))
    };
    let (head, is_private) = read().map_err(|error| small_file::cannot_read(path.display(), &error))?;
    let is_as_created = is_private && head.len() == TEAM_KEY_LEN;
    // A link gives a file a second name.
    let is_named = [path, name].iter().any(|name| is_name_of_key(name, is_as_created));
    judge(path.display(), recognise(&head, is_named), intent, advice)
}

/// Works like [`check`], for each file in a crate.
pub(super) fn check_crate(path: &Path, intent: Intent) -> Result<(), Failure> {
    let unreadable = |error: io::Error| {
        let what = format!("cannot read the files in {}: {}", path.display(), crate::escape::excerpt(error));
        Failure::new(what, "publish the file that cargo package has written")
    };
    let mut archive = tar::Archive::new(GzDecoder::new(File::open(path).map_err(unreadable)?));
    let mut long_name = None;
    // Raw, because the library would hold names of any length in memory.
    for entry in archive.entries().map_err(unreadable)?.raw(true) {
        let entry = entry.map_err(unreadable)?;
        if entry.header().entry_type().is_gnu_longname() {
            long_name = Some(head(entry, MAX_NAME_LEN).map_err(unreadable)?);
            continue;
        }
        let name = long_name.take().unwrap_or_else(|| entry.path_bytes().into_owned());
        let name = String::from_utf8_lossy(&name).replace('\0', "");
        let secret = recognise(&head(entry, HEAD_LEN).map_err(unreadable)?, is_name_of_key(name.as_ref(), false));
        judge(format_args!("{name} in {}", path.display()), secret, intent, |_| {
            "move it away and run cargo package again, or add --no-ignore to publish it anyway".to_owned()
        })?;
    }
    Ok(())
}

fn head(source: impl Read, max_len: u64) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    source.take(max_len).read_to_end(&mut head).map(|_| head)
}

fn judge(
    file: impl Display,
    secret: Option<Secret>,
    intent: Intent,
    advice: impl Fn(Secret) -> String,
) -> Result<(), Failure> {
    let Some(secret) = secret else { return Ok(()) };
    let what = match secret {
        Secret::TeamKey => "a team's key",
        Secret::Identity => "the private key of a node",
        Secret::KeyLog => "a log of connection keys",
        Secret::PrivateKey => "a private key",
    };
    if intent == Intent::Forced || intent == Intent::Listed && secret.can_be_listed() {
        warn(format_args!("{file} looks like {what}, and is part of the package"));
        return Ok(());
    }
    Err(Failure::new(format_args!("{file} looks like {what}"), advice(secret)))
}

/// 32 random bytes can also be a checksum or a public key. Only the name tells, or the mode and length of `septa key new`.
fn is_name_of_key(path: &Path, is_as_created: bool) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let has_word = |words: &[&str]| name.split(|it: char| !it.is_alphanumeric()).any(|word| words.contains(&word));
    let is_harmless = has_word(&["pub", "public", "publickey"])
        || ["sha", "sum", "hash", "digest", "blake", ".b3"]
            .iter()
            .any(|part| name.replace("shared", "").contains(part));
    name.ends_with(".key") || !is_harmless && (is_as_created || has_word(&["key", "privatekey", "psk", "secret"]))
}

fn recognise(head: &[u8], is_named_as_key: bool) -> Option<Secret> {
    let text = small_file::lossy_text(head);
    let text = text.trim_start();
    // The libp2p encoding in base64 or hex, alone or in the settings of an IPFS node.
    let is_encoded = ["CAESQ", "CAESY", "CAISI", "08011240", "08021220"].iter().any(|start| text.starts_with(start));
    let is_in_json = text.starts_with('{') && ["\"PrivKey\"", "\"privKey\""].iter().any(|name| text.contains(name));

    if Identity::from_protobuf(head).is_ok()
        || (is_encoded || is_in_json) && matches!(key_import::read(head), Ok(_) | Err(Refusal::KeyType(_)))
    {
        Some(Secret::Identity)
    } else if is_named_as_key && Key::from_saved(head).is_ok() {
        Some(Secret::TeamKey)
    } else if text.lines().find(|line| !line.starts_with('#')).is_some_and(is_line_of_key_log) {
        Some(Secret::KeyLog)
    } else {
        (is_binary_key(head) || has_pgp_key(head) || has_text_key(text) || has_wrapped_key(text))
            .then_some(Secret::PrivateKey)
    }
}

/// A label of Noise or TLS, and then words in hex.
fn is_line_of_key_log(line: &str) -> bool {
    let Some((label, words)) = line.split_once(' ') else { return false };
    (label.starts_with("NOISE_") || label.contains("_SECRET") || label == "CLIENT_RANDOM")
        && words.contains(' ')
        && words.split(' ').all(|word| word.len() >= 64 && word.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

fn is_binary_key(head: &[u8]) -> bool {
    match head {
        // The libp2p encodings of secp256k1, RSA and ECDSA.
        [0x08, 2, 0x12, 32, key @ ..] => key.len() == 32,
        [0x08, 0, 0x12, _, _, der @ ..] | [0x08, 3, 0x12, _, der @ ..] | der => is_der_key(der),
    }
}

/// Each format is a sequence that begins with its version. Certificates and public keys begin otherwise.
fn is_der_key(der: &[u8]) -> bool {
    let ([0x30, 0x82, _, _, fields @ ..] | [0x30, 0x81, _, fields @ ..] | [0x30, 0..=0x7f, fields @ ..]) = der else {
        return false;
    };
    // PKCS#8 in both versions, PKCS#1, SEC 1 and PKCS#12.
    matches!(
        fields,
        [2, 1, 0 | 1, 0x30, _, 6, ..] | [2, 1, 0, 2, ..] | [2, 1, 1, 4, ..] | [2, 1, 3, 0x30, 0x82, _, _, 6, ..]
    )
}

/// Whether a binary OpenPGP keyring has a secret key or subkey (RFC 9580, 5.5.1).
fn has_pgp_key(mut keyring: &[u8]) -> bool {
    while let Some((tag, body, rest)) = pgp_packet(keyring) {
        // The version, the time and the algorithm. With the next header, they rule out other binary files.
        let is_key = matches!(body, [4..=6, _, _, _, _, 1..=3 | 16..=22 | 25..=36, ..]);
        if matches!(tag, 5 | 7) && is_key && (rest.is_empty() || pgp_packet(rest).is_some()) {
            return true;
        }
        keyring = rest;
    }
    false
}

/// Returns the tag and the body of a packet that keyrings have, and the bytes after it (RFC 9580, 4.2).
fn pgp_packet(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&first, rest) = bytes.split_first()?;
    let number = |bytes: &[u8]| bytes.iter().fold(0, |sum, byte| (sum << 8) | usize::from(*byte));
    let (tag, len, rest) = match (first, rest) {
        (0x80..=0xbf, _) if first & 3 < 3 => {
            let (len, rest) = rest.split_at_checked(1 << (first & 3))?;
            ((first >> 2) & 0xf, number(len), rest)
        }
        (0xc0.., &[len @ 0..192, ref rest @ ..]) => (first & 0x3f, len.into(), rest),
        (0xc0.., &[high @ 192..224, low, ref rest @ ..]) => (first & 0x3f, number(&[high - 192, low]) + 192, rest),
        (0xc0.., [255, rest @ ..]) => (first & 0x3f, number(rest.get(..4)?), rest.get(4..)?),
        _ => return None,
    };
    let (body, rest) = rest.split_at_checked(len)?;
    matches!(tag, 2 | 5..=7 | 12..=14 | 17).then_some((tag, body, rest))
}

/// The files in GnuPG's `private-keys-v1.d`, in both formats.
fn has_agent_key(text: &str) -> bool {
    ["(11:private-key(", "(21:protected-private-key("].iter().any(|start| text.starts_with(start))
        || text
            .lines()
            .any(|line| ["Key: (private-key", "Key: (protected-private-key"].iter().any(|it| line.starts_with(it)))
}

/// A PEM file in base64, as in a Kubernetes Secret or a kubeconfig.
fn has_wrapped_key(text: &str) -> bool {
    /// `-----BEGI` in base64.
    const START: &str = "LS0tLS1CRUdJ";
    text.split(START).skip(1).any(|rest| {
        let digits = rest.chars().filter(|it| !it.is_ascii_whitespace());
        let digits = digits.take_while(|it| it.is_ascii_alphanumeric() || "+/".contains(*it));
        let mut data = String::from_iter(START.chars().chain(digits));
        data.truncate(data.len() / 4 * 4);
        Base64::decode_vec(&data).is_ok_and(|pem| has_text_key(&String::from_utf8_lossy(&pem)))
    })
}

fn has_text_key(text: &str) -> bool {
    // A program or a manual can name a marker. Only a key has its data follow.
    let precedes_data = |marker: &str, within: usize| {
        text.match_indices(marker).any(|(place, _)| {
            let after = &text.as_bytes()[place + marker.len()..];
            let mut runs =
                after[..within.min(after.len())].split(|it| !it.is_ascii_alphanumeric() && !b"+/".contains(it));
            runs.any(|run| run.len() >= 48 && run.iter().any(u8::is_ascii_digit))
        })
    };
    let is_pem = ["", "RSA ", "EC ", "DSA ", "OPENSSH ", "ENCRYPTED ", "PGP ", "SSH2 ENCRYPTED "]
        .iter()
        .any(|kind| precedes_data(&format!("BEGIN {kind}PRIVATE KEY"), 300));
    is_pem
        || precedes_data("AGE-SECRET-KEY-1", 58)
        || has_agent_key(text)
        || text.starts_with("PuTTY-User-Key-File-")
        || text.starts_with("/key/swarm/psk/")
}

#[cfg(test)]
mod tests {
    use septa_core::testing::identity;

    use super::*;

    const HEX: &str = "449415588c21780b8016dab8fe719afb0e97ba5b1866bf5df730c4b328cdec63";

    fn sample(name: &str) -> Vec<u8> {
        std::fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests").join(name)).unwrap()
    }

    fn der(name: &str) -> Vec<u8> {
        let pem = String::from_utf8(sample(name)).unwrap();
        let block = pem.rsplit("-----BEGIN").next().unwrap();
        Base64::decode_vec(&String::from_iter(block.lines().filter(|line| !line.contains("-----")))).unwrap()
    }

    fn in_kubernetes_secret(file: &[u8]) -> Vec<u8> {
        let data = Base64::encode_string(file);
        let (first, rest) = data.split_at(76);
        format!("kind: Secret\ndata:\n  tls: |\n    {first}\n    {rest}\ntype: Opaque\n").into()
    }

    #[test]
    fn private_keys_are_recognised_under_any_name() {
        let pem = String::from_utf8(sample("keys/ed25519.pkcs8.pem")).unwrap();
        let mut keys = vec![
            [sample("certificates/first.crt"), sample("certificates/first.key")].concat(),
            serde_json::json!({ "private_key": pem }).to_string().into(),
            pem.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            format!("# created today\nAGE-SECRET-KEY-1{}", &HEX[..58].to_uppercase()).into(),
            format!("/key/swarm/psk/1.0.0/\n/base16/\n{HEX}").into(),
            // Out of range for secp256k1, so that it is no identity.
            [&[8, 2, 0x12, 32][..], &[255; 32]].concat(),
            sample("keys/ed25519.secret.gpg"),
            sample("keys/ed25519.gpg-agent"),
            [sample("keys/ed25519.public.gpg"), sample("keys/ed25519.secret.gpg")].concat(),
            // The newer header, with each form of its length.
            [&[0xc5, 100, 6, 0, 0, 0, 0, 27][..], &[7; 94]].concat(),
            [&[0xc5, 193, 2, 4, 0, 0, 0, 0, 1][..], &[7; 444]].concat(),
            [&[0xc5, 255, 0, 0, 1, 0, 4, 0, 0, 0, 0, 1][..], &[7; 250]].concat(),
            in_kubernetes_secret(pem.as_bytes()),
            in_kubernetes_secret(&[sample("certificates/first.crt"), sample("certificates/first.key")].concat()),
        ];
        for name in ["ec.pkcs8.pem", "ec.sec1.pem", "ed25519.pkcs8.pem", "rsa.pkcs1.pem", "rsa.pkcs8.pem"] {
            keys.extend([sample(&format!("keys/{name}")), der(&format!("keys/{name}"))]);
        }
        for name in ["ecdsa.openssh", "ed25519.encrypted.openssh", "ed25519.encrypted.pem", "rsa.openssh"] {
            keys.push(sample(&format!("keys/{name}")));
        }
        for key in keys {
            assert_eq!(recognise(&key, false), Some(Secret::PrivateKey), "{}", String::from_utf8_lossy(&key));
        }

        let own = sample("formats/identity-1.bin");
        for key in [Base64::encode_string(&own).into(), own, sample("keys/ipfs-config.json")] {
            assert_eq!(recognise(&key, false), Some(Secret::Identity));
        }
        assert_eq!(recognise(&sample("formats/key-log-1.txt"), false), Some(Secret::KeyLog));
    }

    #[test]
    fn public_keys_and_mentions_are_no_secrets() {
        for harmless in [
            sample("keys/ed25519.public.pem"),
            der("keys/ed25519.public.pem"),
            sample("certificates/first.crt"),
            der("certificates/first.crt"),
            sample("keys/ed25519.public.gpg"),
            [&[0xc5, 100, 6, 0, 0, 0, 0, 27][..], &[7; 200]].concat(),
            in_kubernetes_secret(&sample("certificates/first.crt")),
            identity(1).public_key().to_protobuf().to_vec(),
            b"if (text.startsWith('-----BEGIN PRIVATE KEY-----')) return parse(text);".into(),
            br#"{ "PrivKey": "put yours here" }"#.into(),
            HEX.into(),
            Vec::new(),
        ] {
            assert_eq!(recognise(&harmless, false), None, "{}", String::from_utf8_lossy(&harmless));
        }
    }

    #[test]
    fn the_name_or_mode_tells_a_team_key_from_a_checksum() {
        assert_eq!(recognise(HEX.as_bytes(), true), Some(Secret::TeamKey));
        for name in ["a.key", "Cluster-Key.txt", "group.key.old-1", "privatekey", "shared-secret"] {
            assert!(is_name_of_key(name.as_ref(), false), "{name}");
        }
        for name in ["app.sha256", "a.key.sha256", "CHECKSUM", "publickey"] {
            assert!(!is_name_of_key(name.as_ref(), true), "{name}");
        }
        assert!(is_name_of_key("team".as_ref(), true) && !is_name_of_key("monkey".as_ref(), false));
    }
}
