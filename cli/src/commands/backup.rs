//! Writes the file of `septa state export`.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, IsTerminal, Read, Write},
    path::Path,
};

use base64ct::{Base64, Encoding};
use septa_driver::cluster::septa_cluster::snapshots::{
    MAX_SNAPSHOT_LEN,
    backup::{Earlier, compare},
};
use serde_json::{Value, json};

use crate::{
    failure::Failure,
    output::{Output, warn},
    shell,
    table::{cell, items},
    whole_file::{cannot_write, sync_name},
};

/// The first bytes of every snapshot.
const MAGIC: &[u8] = b"septa snapshot\n";

/// Writes the snapshot in the node's response to `file`, or to standard output for `-`.
pub(super) fn write(file: &Path, force: bool, response: &Value, output: Output) -> Result<(), Failure> {
    let snapshot = response["base64"].as_str().and_then(|text| Base64::decode_vec(text).ok());
    let snapshot = snapshot
        .filter(|snapshot| snapshot.starts_with(MAGIC))
        .ok_or_else(|| Failure::new("the answer has no snapshot", "check that this is the socket of septa node"))?;
    let keys = &response["keys"];
    // A problem can be the cause of a refusal below.
    items(&response["problems"]).map(cell).for_each(warn);

    let output = if file == Path::new("-") {
        write_to_stdout(&snapshot)?;
        output.on_stderr()
    } else {
        check_replaceable(file)?;
        if !force {
            check_loss(file, &snapshot, keys == 0)?;
        }
        replace(file, &snapshot).map_err(|error| cannot_write(file, error))?;
        output
    };
    if keys == 0 {
        warn("the state is empty, so this backup holds no keys");
    }

    let bytes = snapshot.len();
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

/// Fails if the backup in `file` may be the last copy of some data, as after a member has started without its volume.
fn check_loss(file: &Path, snapshot: &[u8], is_empty: bool) -> Result<(), Failure> {
    let mut earlier = Vec::new();
    match File::open(file).and_then(|file| file.take(MAX_SNAPSHOT_LEN).read_to_end(&mut earlier)) {
        Ok(0) => return Ok(()),
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(cannot_write(file, error)),
    }

    let name = file.display();
    let cause = match compare(&earlier, snapshot) {
        Earlier::SameCluster { keys: 1.., .. } | Earlier::Damaged if is_empty => "the node's state is empty".to_owned(),
        Earlier::SameCluster { missing: 0, .. } => return Ok(()),
        Earlier::SameCluster { keys, missing } => format!("the node lacks {missing} of the {keys} values in it"),
        Earlier::OtherCluster => "it belongs to a cluster of another name".to_owned(),
        Earlier::UnknownFormat => "it or the node is from a later version of septa".to_owned(),
        Earlier::Damaged => {
            warn(format_args!("the earlier backup in {name} is damaged, and is replaced"));
            return Ok(());
        }
    };
    Err(Failure::new(
        format_args!("the backup {name} was left as it is, because {cause}"),
        format!("name another file, or discard that backup with: {}", shell::rerun(&[], "--force")),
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
    sync_name(&file)
}
