//! Keeps the authorized keys in step with their file.

#[cfg(unix)]
use std::os::unix::fs::MetadataExt;
use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use septa_driver::text_file::{self, NotText};
use tokio::{
    sync::{mpsc, oneshot, watch},
    task::spawn_blocking,
    time::{Instant, sleep, sleep_until},
};

use crate::{commands::chat::authorized_keys::AuthorizedKeys, failure::Failure, small_file};

/// Maximum length of the file, in bytes: more than 1,000 RSA keys of 4,096 bits.
const MAX_LEN: usize = 1024 * 1024;
const REREAD_INTERVAL: Duration = Duration::from_secs(5);
/// A changed file is read again after this time. An editor empties or removes the file for a moment when it saves.
const SETTLING: Duration = Duration::from_millis(250);
/// `ENFILE` and `EMFILE`.
const NO_DESCRIPTORS: [i32; 2] = [23, 24];
/// Maximum number of logins that share one look at the file. Further ones wait, so strangers cannot multiply the reads.
const MAX_CHECKS: usize = 64;

/// Lets a login wait until the keys are those of the file.
#[derive(Clone)]
pub(super) struct Checker(mpsc::Sender<oneshot::Sender<()>>);

/// The other end of the checkers. Dropping a request answers it.
pub(super) type Checks = mpsc::Receiver<oneshot::Sender<()>>;

impl Checker {
    pub(super) fn new() -> (Self, Checks) {
        let (sender, checks) = mpsc::channel(MAX_CHECKS);
        (Self(sender), checks)
    }

    /// Returns at once if the file is not watched.
    pub(super) async fn check(&self) {
        let (request, answer) = oneshot::channel();
        if self.0.send(request).await.is_ok() {
            let _ = answer.await;
        }
    }
}

pub(super) struct KeyFile {
    pub(super) path: PathBuf,
    first: Reading,
}

/// The file at one time.
#[derive(Clone, Default, PartialEq)]
struct Reading {
    keys: AuthorizedKeys,
    /// `None` unless it is a regular file.
    stamp: Option<Stamp>,
    warning: Option<String>,
}

/// Changes whenever the file does.
#[derive(Clone, PartialEq)]
struct Stamp {
    modified: Option<SystemTime>,
    len: u64,
    /// Its number and the time of its last change, which `cp -p` and `rsync` cannot preserve.
    #[cfg(unix)]
    inode: (u64, i64, i64),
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
    pub(super) async fn watch(&self, keys: &watch::Sender<AuthorizedKeys>, mut checks: Checks, tell: impl Fn(String)) {
        let mut current = self.first.clone();
        tell(self.describe(&current.keys));
        // A pipe, as from `<(curl ...)`, can be read only once.
        if current.stamp.is_none() {
            return tell(format!("{} is not reread, so only a restart removes a guest", self.path.display()));
        }
        if let Some(warning) = &current.warning {
            tell(warning.clone());
        }

        let mut due = Instant::now() + REREAD_INTERVAL;
        loop {
            let mut logins = Vec::new();
            tokio::select! {
                () = sleep_until(due) => {}
                1.. = checks.recv_many(&mut logins, MAX_CHECKS) => {}
            }
            if due <= Instant::now() || self.differs_from(&current).await {
                current = self.update(&current, keys, &tell).await;
                due = Instant::now() + REREAD_INTERVAL;
            }
            drop(logins);
        }
    }

    async fn differs_from(&self, reading: &Reading) -> bool {
        let path = self.path.clone();
        !spawn_blocking(move || stamp(&path)).await.is_ok_and(|stamp| stamp == reading.stamp)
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
        if let Err(error @ NotText::UnmarkedUtf16) = text_file::decode(&bytes) {
            return Err(io::Error::other(error));
        }
        let keys = AuthorizedKeys::parse(&small_file::with_plain_line_ends(&small_file::lossy_text(&bytes)));
        Ok(Self { keys, stamp, warning: writable_by_others(path) })
    }
}

fn stamp(path: &Path) -> Option<Stamp> {
    let found = path.metadata().ok().filter(|found| found.is_file())?;
    Some(Stamp {
        modified: found.modified().ok(),
        len: found.len(),
        #[cfg(unix)]
        inode: (found.ino(), found.ctime(), found.ctime_nsec()),
    })
}

fn lacks_descriptors(error: &io::Error) -> bool {
    cfg!(unix) && error.raw_os_error().is_some_and(|code| NO_DESCRIPTORS.contains(&code))
}

/// Returns a warning if other users can change or replace the file, which sshd's `StrictModes` refuses.
#[cfg(unix)]
fn writable_by_others(file: &Path) -> Option<String> {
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
    async fn logins_see_a_replacement_with_the_same_time_and_length() {
        let folder = tempfile::tempdir().unwrap();
        let [path, next] = [("keys", ANN), ("next", BOB)].map(|(name, key)| {
            let path = folder.path().join(name);
            std::fs::write(&path, key).unwrap();
            File::open(&path).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
            path
        });
        let (file, keys) = KeyFile::load(path.clone()).unwrap();
        let keys = watch::Sender::new(keys);
        let (checker, checks) = Checker::new();
        std::fs::rename(next, path).unwrap();

        let login = async |_| {
            checker.check().await;
            assert_eq!(*keys.borrow(), AuthorizedKeys::parse(BOB));
        };
        tokio::select! {
            () = file.watch(&keys, checks, drop) => panic!("the file is not watched"),
            _ = join_all((0..=2 * MAX_CHECKS).map(login)) => {}
        }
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
