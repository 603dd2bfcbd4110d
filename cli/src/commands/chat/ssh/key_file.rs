//! Keeps the authorized keys in step with their file.

use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use tokio::{sync::watch, task::spawn_blocking, time::sleep};

use crate::{commands::chat::authorized_keys::AuthorizedKeys, failure::Failure, small_file};

/// Maximum length of the file, in bytes: more than 1,000 RSA keys of 4,096 bits.
const MAX_LEN: usize = 1024 * 1024;
const REREAD_INTERVAL: Duration = Duration::from_secs(5);
/// A changed file is read again after this time. An editor empties or removes the file for a moment when it saves.
const SETTLING: Duration = Duration::from_millis(250);
/// `ENFILE` and `EMFILE`.
const NO_DESCRIPTORS: [i32; 2] = [23, 24];

pub(super) struct KeyFile {
    pub(super) path: PathBuf,
    first: Reading,
}

/// The file at one time.
#[derive(Clone, Default, PartialEq)]
struct Reading {
    keys: AuthorizedKeys,
    /// The time of its last change, and its length. `None` unless it is a regular file.
    stamp: Option<(Option<SystemTime>, u64)>,
    warning: Option<String>,
}

impl KeyFile {
    pub(super) fn load(path: PathBuf) -> Result<(Self, AuthorizedKeys), Failure> {
        let first = Reading::of(&path).map_err(|error| small_file::cannot_read(path.display(), &error))?;
        if let Some(mistake) = &first.keys.mistake {
            return Err(Failure::new(
                format_args!("{}: {mistake}", path.display()),
                "give each guest one line, as in a file such as id_ed25519.pub",
            ));
        }
        let keys = first.keys.clone();
        Ok((Self { path, first }, keys))
    }

    /// Rereads the file, and tells the owner what has changed.
    pub(super) async fn watch(&self, keys: &watch::Sender<AuthorizedKeys>, tell: impl Fn(String)) {
        let mut current = self.first.clone();
        tell(self.describe(&current.keys));
        // A pipe, as from `<(curl ...)`, can be read only once.
        if current.stamp.is_none() {
            return tell(format!("{} is not reread, so only a restart removes a guest", self.path.display()));
        }
        if let Some(warning) = &current.warning {
            tell(warning.clone());
        }

        loop {
            sleep(REREAD_INTERVAL).await;
            current = self.update(&current, keys, &tell).await;
        }
    }

    async fn update(&self, current: &Reading, keys: &watch::Sender<AuthorizedKeys>, tell: impl Fn(String)) -> Reading {
        let mut next = self.reread(current).await;
        if next.keys != current.keys {
            sleep(SETTLING).await;
            next = self.reread(current).await;
        }

        if next.keys != current.keys {
            keys.send_replace(next.keys.clone());
            tell(self.describe(&next.keys));
        }
        if let Some(warning) = next.warning.as_ref().filter(|_| next.warning != current.warning) {
            tell(warning.clone());
        }
        next
    }

    fn describe(&self, keys: &AuthorizedKeys) -> String {
        let name = self.path.display();
        match (&keys.mistake, &keys.skipped) {
            (Some(mistake), _) if keys.keys.is_empty() => {
                format!("all guests are out, and no one can log in until {name} is corrected: {mistake}")
            }
            (Some(mistake), _) => format!("no one can log in until {name} is corrected: {mistake}"),
            _ if keys.keys.is_empty() => format!("no one can log in until {name} has an Ed25519, ECDSA or RSA key"),
            (None, Some(skipped)) => format!("keys in {name}: {}; {skipped}, and is skipped", keys.keys.len()),
            (None, None) => format!("keys in {name}: {}", keys.keys.len()),
        }
    }

    /// A file that cannot be read has no keys, because any guest may have been removed from it.
    async fn reread(&self, before: &Reading) -> Reading {
        let (path, before) = (self.path.clone(), before.clone());
        let read = move || {
            // Opening a pipe would wait for ever.
            let is_special = path.metadata().is_ok_and(|found| !found.is_file());
            match if is_special { Err(io::Error::other("it is not a file")) } else { Reading::of(&path) } {
                Ok(reading) => reading,
                // Strangers can use up the descriptors, which must not throw the guests out.
                Err(error) if lacks_descriptors(&error) && stamp(&path) == before.stamp => before,
                Err(error) => {
                    let mistake = Some(small_file::cannot_read(path.display(), &error).to_string());
                    Reading { keys: AuthorizedKeys { mistake, ..AuthorizedKeys::default() }, ..Reading::default() }
                }
            }
        };
        spawn_blocking(read).await.unwrap_or_default()
    }
}

impl Reading {
    fn of(path: &Path) -> io::Result<Self> {
        // First, so that a change during the read leaves the stamp outdated.
        let stamp = stamp(path);
        let bytes = small_file::read_from(File::open(path)?, MAX_LEN)?;
        let keys = AuthorizedKeys::parse(&small_file::with_plain_line_ends(&small_file::lossy_text(&bytes)));
        Ok(Self { keys, stamp, warning: writable_by_others(path) })
    }
}

fn stamp(path: &Path) -> Option<(Option<SystemTime>, u64)> {
    path.metadata().ok().filter(|found| found.is_file()).map(|found| (found.modified().ok(), found.len()))
}

fn lacks_descriptors(error: &io::Error) -> bool {
    cfg!(unix) && error.raw_os_error().is_some_and(|code| NO_DESCRIPTORS.contains(&code))
}

/// Returns a warning if other users can change or replace the file, which sshd's `StrictModes` refuses.
#[cfg(unix)]
fn writable_by_others(file: &Path) -> Option<String> {
    use std::os::unix::fs::MetadataExt;

    let real = file.canonicalize().ok()?;
    // In a folder with the sticky bit, only its owner can replace a file.
    let is_open =
        |found: std::fs::Metadata| found.mode() & 0o022 != 0 && !(found.is_dir() && found.mode() & 0o1000 != 0);
    let open = real.ancestors().take(2).filter(|path| path.metadata().is_ok_and(is_open));
    let paths = Vec::from_iter(open.map(crate::shell::path)).join(" ");
    (!paths.is_empty())
        .then(|| format!("other users can add guests to {}; protect it with chmod go-w {paths}", file.display()))
}

#[cfg(not(unix))]
fn writable_by_others(_: &Path) -> Option<String> {
    None
}

#[cfg(all(test, unix))]
mod tests {
    use std::{cell::RefCell, process::Command};

    use futures_util::future::join_all;

    use super::*;

    const ANN: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB";
    const BOB: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAINttaoiBNGLdT1h7RqQIFCp/1FUuGE6Cxh+CVu5Jo56v";

    /// Runs a script on a file `keys` with both guests. Returns the keys whose sessions go on, and the notices.
    async fn after(script: &str) -> (AuthorizedKeys, Vec<String>) {
        let folder = tempfile::tempdir().unwrap();
        let shell = |script: &str| {
            let mut shell = Command::new("sh");
            shell.args(["-ec", &format!("umask 077; chmod 700 .; {script}")]).env("ANN", ANN).env("BOB", BOB);
            assert!(shell.current_dir(&folder).status().unwrap().success());
        };
        shell(r#"printf '%s\n' "$ANN" "$BOB" >keys"#);
        let (file, keys) = KeyFile::load(folder.path().join("keys")).unwrap();
        shell(script);

        let keys = watch::Sender::new(keys);
        let notices = RefCell::new(Vec::new());
        let tell = |notice| notices.borrow_mut().push(notice);
        let changed = file.update(&file.first, &keys, tell).await;
        file.update(&changed, &keys, tell).await;
        let left = keys.borrow().clone();
        (left, notices.take())
    }

    #[tokio::test]
    async fn a_removal_holds_whatever_else_is_in_the_file() {
        let scripts = [
            r#"printf '%s Jos\351\r# Schl\374ssel\r' "$ANN" >keys"#,
            r#"printf '%s\nnonsense\n' "$ANN" >keys"#,
            r#"printf '%s\n#%s\n' "$ANN" "$BOB" >keys"#,
            r#"printf '%s\nexpiry-time="20200101" %s\n' "$ANN" "$BOB" >keys"#,
        ];
        for (left, notices) in join_all(scripts.map(after)).await {
            assert!(left.keys == AuthorizedKeys::parse(ANN).keys && notices.len() == 1, "{notices:?}");
        }
    }

    #[tokio::test]
    async fn a_file_that_cannot_be_read_ends_all_sessions() {
        let scripts = [
            ": >keys",
            "rm keys",
            "rm keys; mkdir keys",
            "rm keys; mkfifo keys",
            "rm keys; ln -s keys keys",
            "printf %01048576d 0 >>keys",
        ];
        for (left, notices) in join_all(scripts.map(after)).await {
            assert!(left.keys.is_empty() && notices.len() == 1, "{notices:?}");
            assert!(notices[0].contains("no one can log in"), "{notices:?}");
        }
    }

    #[tokio::test]
    async fn a_file_that_becomes_writable_for_others_is_reported_once() {
        for (script, count) in [("chmod 666 keys", 1), ("chmod 770 .", 1), ("chmod 1777 .; chmod 644 keys", 0)] {
            let (left, notices) = after(script).await;
            assert_eq!((left.keys.len(), notices.len()), (2, count), "{script}");
        }
    }
}
