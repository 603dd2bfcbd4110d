//! `septa id`: identity files.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

use septa_core::Identity;
use serde_json::json;
use zeroize::Zeroizing;

use crate::{context::Context, failure::Failure, identity_file, key_import, output::Output, shell, small_file};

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
    let key = read_key(file).map_err(|error| small_file::cannot_read(&name, &error))?;
    let identity = key_import::read(&key)
        .map_err(|refusal| Failure::new(format_args!("{name} {refusal}"), with_paths(refusal.hint(), file, out)))?;
    identity_file::save(out, &identity)?;
    print(&identity, context.output);
    Ok(())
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

fn print(identity: &Identity, output: Output) {
    let peer = identity.peer_id();
    output.result(peer, json!({ "peer_id": peer.to_string(), "key_type": "Ed25519" }));
}
