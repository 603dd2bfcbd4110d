//! `septa get`.

use std::{fs::File, mem, path, time::Duration};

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

/// Waits for other runs in the working directory, whose entries would be lost. `None` where folders cannot be locked.
async fn lock_project() -> Option<File> {
    let (folder, mut has_warned) = (File::open(".").ok()?, false);
    while let Err(fs4::TryLockError::WouldBlock) = fs4::FileExt::try_lock(&folder) {
        if !mem::replace(&mut has_warned, true) {
            warn("waiting for another septa get in this folder");
        }
        sleep(RETRY).await;
    }
    Some(folder)
}
