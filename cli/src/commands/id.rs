//! `septa id`: identity files.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

use septa_core::Identity;
use serde_json::json;
use zeroize::Zeroizing;

use crate::{
    args::KeyType,
    context::Context,
    failure::Failure,
    identity_file, key_import,
    output::{Output, warn},
    shell, small_file,
};

/// `septa id new`.
pub(crate) fn new(context: &Context, out: &Path, key_type: KeyType) -> Result<(), Failure> {
    let identity = match key_type {
        KeyType::Ed25519 => Identity::generate(context.seed()),
        KeyType::Secp256k1 => Identity::from_secp256k1_bytes(context.seed().secret_stream().next_key())
            .map_err(|error| Failure::new(error, "build septa with its default features"))?,
    };
    identity_file::save(out, &identity)?;
    print(&identity, context.output);
    Ok(())
}

/// `septa id import`.
pub(crate) fn import(context: &Context, file: &Path, out: &Path, key_type: Option<KeyType>) -> Result<(), Failure> {
    let name = if file == Path::new("-") { "standard input".to_owned() } else { file.display().to_string() };
    let key = read_key(file).map_err(|error| small_file::cannot_read(&name, &error))?;
    let identity = key_import::read_as(&key, key_type.unwrap_or_default())
        .map_err(|refusal| Failure::new(format_args!("{name} {refusal}"), with_paths(refusal.hint(), file, out)))?;
    if key_type.is_some_and(|wanted| wanted != type_of(&identity)) {
        let found = type_of(&identity);
        return Err(Failure::new(format_args!("{name} holds a key of type {found:?}"), "leave out --type"));
    }

    identity_file::save(out, &identity)?;
    if key_type.is_none() {
        warn_if_ambiguous(&name, &key, &identity, out);
    }
    if key_import::has_further_keys(&key) {
        warn(format_args!("{name} holds several private keys, and only the first was imported"));
    }
    print(&identity, context.output);
    Ok(())
}

/// Warns if `--type` would have given another identity.
fn warn_if_ambiguous(name: &str, key: &[u8], imported: &Identity, out: &Path) {
    let Ok(other) = key_import::read_as(key, KeyType::Secp256k1).map(|other| other.peer_id()) else { return };
    if other != imported.peer_id() {
        warn(format_args!(
            "{name} does not name the type of its key, so --type ed25519 was assumed. As a secp256k1 key, such as \
             geth's nodekey, it is {other}; for that peer, run: rm {} && {}",
            shell::path(out),
            shell::rerun(&[], "--type secp256k1")
        ));
    }
}

/// Fills in the paths of a hint.
fn with_paths(hint: &str, file: &Path, out: &Path) -> String {
    let words = hint.split(' ').map(|word| match word {
        "KEY" if file != Path::new("-") => shell::path(file),
        "COPY" => format!("{}.copy", shell::path(out)),
        "OUT" => shell::path(out),
        _ => word.to_owned(),
    });
    words.collect::<Vec<_>>().join(" ")
}

fn read_key(file: &Path) -> io::Result<Zeroizing<Vec<u8>>> {
    let source: Box<dyn Read> =
        if file == Path::new("-") { Box::new(io::stdin().lock()) } else { Box::new(File::open(file)?) };
    small_file::read_from(source, key_import::MAX_LEN)
}

/// `septa id show`.
pub(crate) fn show(context: &Context, file: &Path) -> Result<(), Failure> {
    print(&identity_file::load(file)?, context.output);
    Ok(())
}

fn type_of(identity: &Identity) -> KeyType {
    if identity.public_key().ed25519_bytes().is_some() { KeyType::Ed25519 } else { KeyType::Secp256k1 }
}

fn print(identity: &Identity, output: Output) {
    let peer = identity.peer_id();
    output.result(peer, json!({ "peer_id": peer.to_string(), "key_type": format!("{:?}", type_of(identity)) }));
}
