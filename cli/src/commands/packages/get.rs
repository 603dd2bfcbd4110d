//! `septa get`.

use std::{fs::File, io, mem, path, time::Duration};

use serde_json::json;
use tokio::time::sleep;

use super::{ServiceClient, read};
use crate::{
    args::GetArgs,
    failure::Failure,
    output::{Output, warn},
    packages::{Action, LockFile, Text},
    table, whole_file,
};

/// Time between two attempts to lock the project.
const RETRY: Duration = Duration::from_millis(50);

/// Fetches all releases of the project. The lock file changes only after they have arrived.
pub(super) async fn run(link: &mut ServiceClient<'_>, args: GetArgs, output: Output) -> Result<(), Failure> {
    let _project = lock_project().await;
    let (old, has_names) = (LockFile::read()?, !args.packages.is_empty());
    let lock = if has_names {
        let response = link.call(Action::Resolve(args.packages.into_iter().map(Text).collect())).await?;
        old.unwrap_or_default().merge(read(&response["packages"])?)?
    } else {
        let missing = || Failure::usage("there is no septa.lock here; name a package, as in septa get alice/tool@1");
        old.ok_or_else(missing)?.needed()?
    };
    let (mut rows, mut packages) = (Vec::new(), Vec::new());
    for entry in lock.entries() {
        let path = args.into.join(entry.to_string());
        let absolute = path::absolute(&path).map_err(|error| whole_file::cannot_write(&path, error))?;
        link.call(Action::Install(entry.clone(), absolute.into())).await?;
        let mut package = json!(entry);
        package["path"] = path.to_string_lossy().into();
        packages.push(package);
        rows.push([entry.name.to_string(), entry.version.to_string(), path.display().to_string()]);
    }
    if has_names {
        lock.write()?;
    }
    output.result(table::format(["PACKAGE", "VERSION", "PATH"], rows), json!({ "ok": true, "packages": packages }));
    Ok(())
}

/// Waits for other runs in the working directory, whose entries would be lost. `None` where it cannot be locked.
async fn lock_project() -> Option<File> {
    let mut has_warned = false;
    loop {
        match try_lock_project() {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            result => return result.ok(),
        }
        if !mem::replace(&mut has_warned, true) {
            warn("waiting for another septa get in this folder");
        }
        sleep(RETRY).await;
    }
}

#[cfg(not(windows))]
fn try_lock_project() -> io::Result<File> {
    let folder = File::open(".")?;
    match fs4::FileExt::try_lock(&folder) {
        Ok(()) => Ok(folder),
        Err(fs4::TryLockError::WouldBlock) => Err(io::ErrorKind::WouldBlock.into()),
        Err(fs4::TryLockError::Error(error)) => Err(error),
    }
}

/// Windows cannot lock a folder. Only one process at a time can open this file, and it is deleted when that one ends.
#[cfg(windows)]
fn try_lock_project() -> io::Result<File> {
    use std::os::windows::fs::OpenOptionsExt;

    const FILE_FLAG_DELETE_ON_CLOSE: u32 = 0x0400_0000;
    const ERROR_SHARING_VIOLATION: i32 = 32;
    let mut options = File::options();
    options.write(true).create(true).share_mode(0).custom_flags(FILE_FLAG_DELETE_ON_CLOSE);
    options.open(".septa-get").map_err(|error| match error.raw_os_error() {
        Some(ERROR_SHARING_VIOLATION) => io::ErrorKind::WouldBlock.into(),
        _ => error,
    })
}
