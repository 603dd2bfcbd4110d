//! Writes the file of `septa state export`.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, IsTerminal, Read, Write},
    path::Path,
};

use base64ct::{Base64, Encoding};
use serde_json::{Value, json};

use crate::{
    failure::Failure,
    output::{Output, warn},
    table::{cell, items},
    whole_file::cannot_write,
};

/// The first bytes of every snapshot.
const MAGIC: &[u8] = b"septa snapshot\n";

/// Writes the snapshot in the node's response to `file`, or to standard output for `-`.
pub(super) fn write(file: &Path, response: &Value, output: Output) -> Result<(), Failure> {
    let snapshot = response["base64"].as_str().and_then(|text| Base64::decode_vec(text).ok());
    let snapshot = snapshot
        .filter(|snapshot| snapshot.starts_with(MAGIC))
        .ok_or_else(|| Failure::new("the answer has no snapshot", "check that this is the socket of septa node"))?;

    let output = if file == Path::new("-") {
        write_to_stdout(&snapshot)?;
        output.on_stderr()
    } else {
        check_replaceable(file)?;
        replace(file, &snapshot).map_err(|error| cannot_write(file, error))?;
        output
    };
    items(&response["problems"]).map(cell).for_each(warn);
    let (keys, bytes) = (&response["keys"], snapshot.len());
    output.result(
        format_args!("exported the state to {}: keys {keys}, bytes {bytes}", file.display()),
        json!({ "ok": true, "file": file.to_string_lossy(), "keys": keys, "bytes": bytes }),
    );
    Ok(())
}

fn write_to_stdout(snapshot: &[u8]) -> Result<(), Failure> {
    let mut stdout = io::stdout().lock();
    if stdout.is_terminal() {
        return Err(Failure::usage("a backup is not text; name a file, or send standard output to one"));
    }
    stdout.write_all(snapshot).and_then(|()| stdout.flush()).map_err(|error| {
        Failure::new(format_args!("cannot write the backup: {error}"), "check the file or program that takes it")
    })
}

/// A slip of the hand must not destroy a key, or put a file in the place of a device.
fn check_replaceable(file: &Path) -> Result<(), Failure> {
    let is_backup = match fs::metadata(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => return check_folder(file),
        Err(error) => return Err(cannot_write(file, error)),
        Ok(metadata) if metadata.is_file() => {
            let mut head = Vec::new();
            let read = File::open(file).and_then(|file| file.take(MAGIC.len() as u64).read_to_end(&mut head));
            read.map_err(|error| cannot_write(file, error))?;
            MAGIC.starts_with(&head)
        }
        Ok(_) => false,
    };
    if is_backup {
        return Ok(());
    }
    Err(Failure::new(
        format_args!("{} exists and is no backup, so it was left as it is", file.display()),
        "name a new file, such as backup.snapshot, or - for standard output",
    ))
}

fn check_folder(file: &Path) -> Result<(), Failure> {
    match file.parent().filter(|folder| !folder.as_os_str().is_empty() && !folder.exists()) {
        Some(folder) => Err(Failure::new(format_args!("there is no folder {}", folder.display()), "create it first")),
        None => Ok(()),
    }
}

/// A crash leaves the earlier backup or the new one. Only this user can read it.
fn replace(file: &Path, snapshot: &[u8]) -> io::Result<()> {
    let file = fs::canonicalize(file).or_else(|_| std::path::absolute(file))?;
    let folder = file.parent().unwrap_or(&file);
    let mut temporary = tempfile::NamedTempFile::new_in(folder)?;
    temporary.write_all(snapshot)?;
    temporary.as_file().sync_all()?;
    temporary.persist(&file)?;
    if cfg!(unix) { File::open(folder)?.sync_all() } else { Ok(()) }
}
