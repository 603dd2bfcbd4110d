//! The key log file that `--keylog` writes.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, ErrorKind, Read, Write},
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use septa_core::noise::{KeyLog, TransportKeys};
use zeroize::Zeroizing;

use crate::{failure::Failure, output::warn};

/// How many bytes of a file are examined before lines are appended to it.
const START: u64 = 64 * 1024;

/// Appends the keys of each connection to a file that only its owner can read.
pub(crate) struct KeyLogFile {
    path: PathBuf,
    file: Mutex<File>,
    is_failing: AtomicBool,
}

impl KeyLogFile {
    /// Opens or creates the file, and warns about its content. A file that holds anything but connection keys is
    /// refused and left unchanged.
    pub(crate) fn open(path: &Path) -> Result<Arc<Self>, Failure> {
        let cannot_open = |error: io::Error| {
            Failure::new(
                format_args!("cannot open the key log {}: {error}", path.display()),
                "check the path and its permissions",
            )
        };
        if !is_key_log(path).map_err(cannot_open)? {
            return Err(Failure::new(
                format_args!("{} is not a key log: it was left as it is", path.display()),
                "choose another --keylog file",
            ));
        }
        let mut options = OpenOptions::new();
        options.append(true).create(true);
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        let file = options.open(path).and_then(|file| private(&file).map(|()| file)).map_err(cannot_open)?;
        warn(format_args!(
            "the keys of every connection go to {}; anyone who reads it can decrypt them",
            path.display()
        ));
        Ok(Arc::new(Self { path: path.to_owned(), file: Mutex::new(file), is_failing: AtomicBool::new(false) }))
    }
}

/// Whether lines can be appended to the file. Either there is none, or it holds only comments and lines of a label and
/// hex words. The TLS keys that other programs log have the same form.
fn is_key_log(path: &Path) -> io::Result<bool> {
    match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(true),
        // A terminal or a pipe has nothing to lose.
        Ok(metadata) if !metadata.is_file() => return Ok(true),
        metadata => metadata?,
    };
    let mut start = Vec::new();
    let len = File::open(path)?.take(START).read_to_end(&mut start)?;
    // The last line may be incomplete.
    let whole = if len < usize::try_from(START).unwrap_or(usize::MAX) {
        &start[..]
    } else {
        start.iter().rposition(|byte| *byte == b'\n').map_or(&[][..], |end| &start[..end])
    };
    let is_line = |line: &str| line.trim().is_empty() || line.starts_with('#') || is_keys(line);
    Ok((len == 0 || !whole.is_empty()) && str::from_utf8(whole).is_ok_and(|text| text.lines().all(is_line)))
}

fn is_keys(line: &str) -> bool {
    let mut words = line.split_whitespace();
    let has_label = words.next().is_some_and(|label| label.contains('_'));
    let keys: Vec<&str> = words.collect();
    let is_hex = |word: &&str| word.len() >= 32 && word.bytes().all(|digit| digit.is_ascii_hexdigit());
    has_label && keys.len() >= 2 && keys.iter().all(is_hex)
}

/// Removes the access of other users, because the file may have existed before. Anything but a regular file, such as a
/// terminal, keeps its mode.
#[cfg(unix)]
fn private(file: &File) -> std::io::Result<()> {
    if !file.metadata()?.is_file() {
        return Ok(());
    }
    file.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o600))
}

#[cfg(not(unix))]
fn private(_: &File) -> std::io::Result<()> {
    Ok(())
}

impl KeyLog for KeyLogFile {
    fn log(&self, keys: &TransportKeys) {
        let line = Zeroizing::new(format!("{keys}\n"));
        // One write per line, so that several processes can share a file.
        let written = self.file.lock().unwrap_or_else(PoisonError::into_inner).write_all(line.as_bytes());
        let path = self.path.display();
        match (self.is_failing.swap(written.is_err(), Relaxed), written) {
            (false, Err(error)) => warn(format_args!("cannot write to the key log {path}: {error}")),
            (true, Ok(())) => warn(format_args!("the key log {path} is written again, and lacks the keys in between")),
            _ => {}
        }
    }
}
