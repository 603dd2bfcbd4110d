use base64ct::{Base64, Encoding};
use septa_core::testing::identity;

use super::*;

const HEX: &str = "449415588c21780b8016dab8fe719afb0e97ba5b1866bf5df730c4b328cdec63";

fn sample(name: &str) -> Vec<u8> {
    std::fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests").join(name)).unwrap()
}

fn in_file(name: &str, text: &str) -> Option<Secret> {
    recognise(text.as_bytes(), &[name.as_ref()], false)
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
        format!("# created today\nAGE-SECRET-KEY-1{}", HEX[..58].to_uppercase()).into(),
        format!("/key/swarm/psk/1.0.0/\n/base16/\n{HEX}").into(),
        // Out of range for secp256k1, so that it is no identity.
        [&[8, 2, 0x12, 32][..], &[255; 32]].concat(),
        sample("keys/ed25519.p12"),
        sample("keys/ed25519.encrypted.der"),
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
        assert_eq!(recognise(&key, &[], false), Some(Secret::PrivateKey), "{}", String::from_utf8_lossy(&key));
    }

    let own = sample("formats/identity-1.bin");
    for key in [Base64::encode_string(&own).into(), own, sample("keys/ipfs-config.json")] {
        assert_eq!(recognise(&key, &[], false), Some(Secret::Identity));
    }
    assert_eq!(recognise(&sample("formats/key-log-1.txt"), &[], false), Some(Secret::KeyLog));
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
        assert_eq!(recognise(&harmless, &[], false), None, "{}", String::from_utf8_lossy(&harmless));
    }
}

#[test]
fn the_name_or_mode_tells_a_team_key_from_a_checksum() {
    assert_eq!(in_file("a.key", HEX), Some(Secret::TeamKey));
    for name in ["a.key", "Cluster-Key.txt", "group.key.old-1", "privatekey", "shared-secret"] {
        assert!(names::is_of_team_key(name.as_ref(), false), "{name}");
    }
    for name in ["app.sha256", "a.key.sha256", "CHECKSUM", "publickey"] {
        assert!(!names::is_of_team_key(name.as_ref(), true), "{name}");
    }
    assert!(names::is_of_team_key("team".as_ref(), true) && !names::is_of_team_key("monkey".as_ref(), false));
}

#[test]
fn the_keys_of_other_nodes_are_recognised_alone_and_among_settings() {
    let own = sample("formats/identity-1.bin");
    let [whole, pair, seed] = [&own[..], &own[4..], &own[4..36]].map(Base64::encode_string);
    for (name, text) in [
        ("nodekey", HEX.to_owned()),
        ("nodekey2.bak", format!("0x{HEX}\r\n")),
        ("jwt.hex", HEX.to_owned()),
        ("keypair", pair.clone()),
        ("a", format!("0x08021220{HEX}")),
        ("a", format!(r#"{{"id":"me","private_key":"{whole}"}}"#)),
        ("a", format!("exec node --identity={whole}")),
        ("a", format!(r#"{{"cluster": {{"secret": "{HEX}"}}}}"#)),
        ("a", format!(r#"{{"priv_key":{{"type":"tendermint/PrivKeyEd25519","value":"{pair}"}}}}"#)),
        ("a", format!("[Interface]\nPrivateKey = {seed}")),
        ("a", format!(r#"{{"kty":"OKP","d":"{seed}"}}"#)),
        ("a", format!("{:?}", &own[4..])),
        ("a", r#"{"crypto":{"cipher":"aes-128-ctr","kdf":"scrypt"}}"#.to_owned()),
        ("a", Base64::encode_string(&der("keys/ec.sec1.pem"))),
    ] {
        assert_eq!(in_file(name, &text), Some(Secret::PrivateKey), "{name}: {text}");
    }
    assert_eq!(recognise(HEX.as_bytes(), &["boot".as_ref()], true), Some(Secret::PrivateKey));

    for (name, text) in [
        ("nodekey.pub", HEX.to_owned()),
        ("a", format!("name = 'secret'\nchecksum = '{HEX}'")),
        ("a", format!("private_key = 0x{:064}", 0)),
        ("a", format!("[Peer]\nPublicKey = {seed}")),
        ("a", format!(r#"{{"kty":"OKP","x":"{seed}"}}"#)),
        ("a", format!("{:?}", [7; 64])),
        ("a", Base64::encode_string(&identity(1).public_key().to_protobuf())),
    ] {
        assert_eq!(in_file(name, &text), None, "{name}: {text}");
    }
}

#[test]
fn passwords_are_recognised_but_not_their_placeholders() {
    for (name, text) in [
        (".env.production", "PORT=1\nexport API_TOKEN='abc'"),
        ("prod.env", "DATABASE=postgres://app:abc@db/shop"),
        (".npmrc", "//registry.example/:_authToken=abc"),
        ("credentials", "[default]\naws_secret_access_key = abc"),
        ("secrets.yaml", "db:\n  password: abc"),
        (".docker/config.json", r#"{"auths":{"a":{"auth":"YQ=="}}}"#),
        (".netrc", "machine a login b password c"),
        ("deploy.sh", &format!("login ghp_{}", "aB3".repeat(12))),
    ] {
        assert_eq!(in_file(name, text), Some(Secret::Credentials), "{name}");
    }
    for (name, text) in [
        (".env", "PORT=1\nTOKEN=\nPASSWORD=${PASSWORD}\nAUTH=true\nURL=http://a:80/@b"),
        (".env.example", "TOKEN=abc"),
        ("credentials.py", "password = input()"),
        ("README", &format!("password: abc\nghp_{}", "x".repeat(36))),
    ] {
        assert_eq!(in_file(name, text), None, "{name}");
    }
}
