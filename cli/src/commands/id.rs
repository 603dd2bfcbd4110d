//! `septa id`: identity files.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

use septa_core::Identity;
use serde_json::json;
use zeroize::Zeroizing;

use crate::{context::Context, failure::Failure, identity_file, key_import, output::Output};

/// `septa id new`.
pub(crate) fn new(context: &Context, out: &Path) -> Result<(), Failure> {
    let identity = Identity::generate(context.seed());
    identity_file::save(out, &identity)?;
    print(&identity, context.output);
    Ok(())
}

/// `septa id import`.
pub(crate) fn import(context: &Context, file: &Path, out: &Path) -> Result<(), Failure> {
    let name = if file == Path::new("-") { "standard input".to_owned() } else { file.display().to_string() };
    let key = read_key(file).map_err(|error| {
        Failure::new(format_args!("cannot read {name}: {error}"), "check the path and its permissions")
    })?;
    let identity =
        key_import::read(&key).map_err(|refusal| Failure::new(format_args!("{name} {refusal}"), refusal.hint()))?;
    identity_file::save(out, &identity)?;
    print(&identity, context.output);
    Ok(())
}

fn read_key(file: &Path) -> io::Result<Zeroizing<Vec<u8>>> {
    let source: Box<dyn Read> =
        if file == Path::new("-") { Box::new(io::stdin().lock()) } else { Box::new(File::open(file)?) };
    let mut key = Zeroizing::new(Vec::new());
    let len = source.take(key_import::MAX_LEN + 1).read_to_end(&mut key)?;
    if u64::try_from(len).is_ok_and(|len| len <= key_import::MAX_LEN) {
        Ok(key)
    } else {
        Err(io::Error::other("it is too large for a key"))
    }
}

/// `septa id show`.
pub(crate) fn show(context: &Context, file: &Path) -> Result<(), Failure> {
    print(&identity_file::load(file)?, context.output);
    Ok(())
}

fn print(identity: &Identity, output: Output) {
    let peer = identity.peer_id();
    output.result(peer, json!({ "peer_id": peer.to_string(), "key_type": "Ed25519" }));
}
