//! Decides whether a file with a secret stops a publication.

use std::{
    fmt::Display,
    fs::File,
    io::{self, Read},
    path::Path,
};

use flate2::read::{GzDecoder, MultiGzDecoder};
use serde_json::Value;

use crate::{
    escape,
    failure::Failure,
    output::warn,
    secrets::{self, HEAD_LEN, Secret},
    small_file,
};

/// Maximum length of a name in an archive that is read, in bytes.
const MAX_NAME_LEN: u64 = 4096;

/// How sure it is that the user wants to publish a file.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Intent {
    Unknown,
    /// The command line or a rule with `!` names it.
    Named,
    /// `tar` or `cargo package --allow-dirty` has packed it, and both take untracked files too.
    Archived,
    /// Git tracks it with this content, or cargo has packed it.
    Listed,
    /// `--no-ignore` was given.
    Forced,
}

impl Intent {
    /// Whether the secret only gets a warning. Projects keep keys and passwords for their tests.
    pub(super) fn allows(self, secret: Secret) -> bool {
        match self {
            Self::Unknown => false,
            Self::Named => secret == Secret::Credentials,
            Self::Archived => secret == Secret::PrivateKey,
            Self::Listed => matches!(secret, Secret::PrivateKey | Secret::Credentials),
            Self::Forced => true,
        }
    }
}

/// Fails if a file holds a secret, or warns if that is probably meant. `name` is its name in the package.
pub(super) fn check(
    path: &Path,
    name: &Path,
    intent: Intent,
    advice: impl Fn(Secret) -> String,
) -> Result<(), Failure> {
    let secret = secrets::find(path, name).map_err(|error| small_file::cannot_read(path.display(), &error))?;
    judge(path.display(), secret, intent, advice)
}

/// Works like [`check`], for each file in a crate.
pub(super) fn check_crate(path: &Path, intent: Intent) -> Result<(), Failure> {
    File::open(path).and_then(|file| search_tar(GzDecoder::new(file), path, intent)).map_err(|error| {
        let what = format!("cannot read the files in {}: {}", path.display(), escape::excerpt(error));
        Failure::new(what, "publish the file that cargo package has written")
    })?
}

/// Works like [`check`] for each file in `path`, if that is named as an archive. Warns if it cannot be searched.
pub(super) fn check_archive(path: &Path, intent: Intent) -> Result<(), Failure> {
    let name = path.to_string_lossy().to_lowercase();
    let ends_with = |endings: &[&str]| endings.iter().any(|ending| name.ends_with(ending));
    let searched = if ends_with(&[".tar"]) {
        File::open(path).and_then(|file| search_tar(file, path, intent))
    } else if ends_with(&[".tar.gz", ".tgz"]) {
        File::open(path).and_then(|file| search_tar(MultiGzDecoder::new(file), path, intent))
    } else if ends_with(&[".7z", ".jar", ".tar.bz2", ".tar.xz", ".tar.zst", ".whl", ".zip"]) {
        Err(io::Error::other("septa reads only tar and gzip"))
    } else {
        return Ok(());
    };
    searched.unwrap_or_else(|why| {
        warn(format_args!("cannot search the files in {} for secrets: {}", path.display(), escape::excerpt(why)));
        Ok(())
    })
}

/// The outer error is that of reading the archive, and the inner one refuses a secret.
fn search_tar(archive: impl Read, path: &Path, mut intent: Intent) -> io::Result<Result<(), Failure>> {
    let mut archive = tar::Archive::new(archive);
    let mut long_name = None;
    // Raw, because the library would hold names of any length in memory.
    for entry in archive.entries()?.raw(true) {
        let entry = entry?;
        if entry.header().entry_type().is_gnu_longname() {
            long_name = Some(head(entry, MAX_NAME_LEN)?);
            continue;
        }
        let name = long_name.take().unwrap_or_else(|| entry.path_bytes().into_owned());
        let name = String::from_utf8_lossy(&name).replace('\0', "");
        let head = head(entry, HEAD_LEN)?;

        // Cargo sorts the files, so this one precedes `.env` and all that are not hidden.
        if intent == Intent::Listed && name.ends_with("/.cargo_vcs_info.json") && is_dirty(&head) {
            warn(format_args!("{} was packed with changes that are not committed to git", path.display()));
            intent = Intent::Archived;
        }

        let secret = secrets::recognise(&head, &[name.as_ref()], false);
        let advice = |_| "move it away and pack the files again, or add --no-ignore to publish it anyway".to_owned();
        if let Err(refusal) = judge(format_args!("{name} in {}", path.display()), secret, intent, advice) {
            return Ok(Err(refusal));
        }
    }
    Ok(Ok(()))
}

fn is_dirty(vcs_info: &[u8]) -> bool {
    serde_json::from_slice::<Value>(vcs_info).is_ok_and(|info| info["git"]["dirty"] == true)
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
    if intent.allows(secret) {
        warn(format_args!("{file} looks like {secret}, and is part of the package"));
        return Ok(());
    }
    Err(Failure::new(format_args!("{file} looks like {secret}"), advice(secret)))
}
