//! Replaces a file in one step.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write},
    path::{Path, PathBuf},
};

use crate::failure::Failure;

/// Writes `text` to `path`. A crash leaves the old or the new text. The caller keeps other writers away.
pub(crate) fn replace(path: &Path, text: &str) -> Result<(), Failure> {
    replace_with(path, |temporary| {
        let written =
            File::create_new(temporary).and_then(|mut file| file.write_all(text.as_bytes()).and(file.sync_all()));
        written.map_err(|error| cannot_write(path, error))
    })
}

/// Works like [`replace`], with a function that creates the new file at the path that it gets.
pub(crate) fn replace_with(path: &Path, create: impl FnOnce(&Path) -> Result<(), Failure>) -> Result<(), Failure> {
    let temporary = remove_leftover(path);
    let replaced =
        create(&temporary).and_then(|()| fs::rename(&temporary, path).map_err(|error| cannot_write(path, error)));
    replaced.inspect_err(|_| _ = fs::remove_file(&temporary))?;
    sync_name(path).map_err(|error| cannot_write(path, error))
}

/// Waits until the name of a new or renamed file is on the disk.
pub(crate) fn sync_name(path: &Path) -> io::Result<()> {
    let folder = match File::open(std::path::absolute(path)?.with_file_name(".")) {
        // Windows opens no folder, and a drop box can only be written.
        Err(error) if cfg!(windows) || error.kind() == ErrorKind::PermissionDenied => return Ok(()),
        opened => opened?,
    };
    match folder.sync_all() {
        // Network shares and the shared folders of virtual machines cannot do it.
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => Ok(()),
        synced => synced,
    }
}

/// Deletes the temporary file that a killed process may have left of `path`, and returns its name.
pub(crate) fn remove_leftover(path: &Path) -> PathBuf {
    let temporary = path.with_extension("septa-tmp");
    let _ = fs::remove_file(&temporary);
    temporary
}

pub(crate) fn cannot_write(path: &Path, error: io::Error) -> Failure {
    Failure::new(
        format_args!("cannot write {}: {error}", path.display()),
        "check its permissions and the free space of the disk",
    )
}
