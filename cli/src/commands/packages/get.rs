//! `septa get`.

use std::{collections::BTreeSet, fs::File, io, mem, path, time::Duration};

use septa_driver::registry::{FullName, Major, Spec};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{ServiceClient, read};
use crate::{
    args::GetArgs,
    failure::Failure,
    output::{Output, warn},
    packages::{Action, Entry, Incomplete, LockFile, REPAIR_HINT, Text},
    shell,
    short_list::named,
    table, whole_file,
};

/// Time between two attempts to lock the project.
const RETRY: Duration = Duration::from_millis(50);

/// Fetches all releases of the project. The lock file changes only after they have arrived.
pub(super) async fn run(link: &mut ServiceClient<'_>, args: GetArgs, output: Output) -> Result<(), Failure> {
    let _project = lock_project().await;
    let (old, has_names) = (LockFile::read()?, !args.packages.is_empty());
    if let Some(old) = &old {
        // Resolving catches up itself. A failure recurs in the calls below.
        let _ = link.call(Action::Prepare { registries: old.registries(), catches_up: !has_names }).await;
    }
    let missing = || Failure::usage("there is no septa.lock here; name a package, as in septa get alice/tool@1");
    let old = old.or_else(|| has_names.then(LockFile::default)).ok_or_else(missing)?;
    let (lock, wanted) = if has_names {
        let response = link.call(resolve(&args.packages)).await?;
        let resolved: Vec<Entry> = read(&response["packages"])?;
        (merged(&old, &response)?, Some(BTreeSet::from_iter(resolved.into_iter().map(|entry| entry.name.0))))
    } else {
        (old.clone(), None)
    };
    let lock = match lock.needed() {
        Ok(lock) => lock,
        Err(incomplete) => return Err(explain(link, &old, &args.packages, incomplete).await),
    };
    let (mut rows, mut packages, mut refusal) = (Vec::new(), Vec::new(), None);
    let install = if args.repair { Action::Repair } else { Action::Install };
    for entry in lock.entries() {
        let path = args.into.join(entry.to_string());
        let absolute = path::absolute(&path).map_err(|error| whole_file::cannot_write(&path, error))?;
        let was_there = absolute.symlink_metadata().is_ok();
        match link.call(install(entry.clone(), absolute.into())).await.map_err(advise) {
            Ok(_) => {}
            Err(failure) if !was_there => return Err(failure),
            // A changed package keeps no other one from arriving, and fails only the commands that ask for it.
            Err(failure) if wanted.as_ref().is_some_and(|wanted| !wanted.contains(&entry.name.0)) => warn(failure),
            Err(failure) => refusal.replace(failure).into_iter().for_each(warn),
        }
        let mut package = json!(entry);
        package["path"] = path.to_string_lossy().into();
        packages.push(package);
        rows.push([entry.name.to_string(), entry.version.to_string(), path.display().to_string()]);
    }
    if has_names {
        lock.write()?;
        report_dropped(&old, &lock);
    }
    refusal.map_or(Ok(()), Err)?;
    output.result(table::format(["PACKAGE", "VERSION", "PATH"], rows), json!({ "ok": true, "packages": packages }));
    Ok(())
}

/// Names the releases that an update has replaced, or that no entry needs any more.
fn report_dropped(old: &LockFile, new: &LockFile) {
    let kept = BTreeSet::from_iter(new.entries().map(Entry::to_string));
    let dropped = Vec::from_iter(old.entries().map(Entry::to_string).filter(|entry| !kept.contains(entry)));
    if !dropped.is_empty() {
        warn(format_args!(
            "septa.lock no longer has {}; old folders stay until you delete them",
            named(dropped.iter())
        ));
    }
}

fn resolve(specs: &[Spec]) -> Action {
    Action::Resolve(specs.iter().cloned().map(Text).collect())
}

/// Returns the lock file with the releases of a response to [`resolve`].
fn merged(old: &LockFile, response: &Value) -> Result<LockFile, Failure> {
    let shared = read::<Option<Vec<Text<FullName>>>>(&response["shared"])?.unwrap_or_default();
    let shared = Vec::from_iter(shared.into_iter().map(|name| name.0));
    let superseded = read::<Option<Vec<_>>>(&response["superseded"])?.unwrap_or_default();
    let resolved: Vec<Entry> = read(&response["packages"])?;

    let mut lock = old.clone();
    lock.demote(&superseded, &resolved);
    let mut lock = lock.merge(resolved, &shared)?;
    lock.add_addresses(read::<Option<_>>(&response["addresses"])?.unwrap_or_default());
    Ok(lock)
}

/// Recommends further packages for this command, but only after trying that they complete the lock file.
async fn explain(link: &mut ServiceClient<'_>, old: &LockFile, asked: &[Spec], incomplete: Incomplete) -> Failure {
    let Incomplete { failure, needs, dependents } = incomplete;
    // If a missing release is yanked, other releases of the packages that need it may do without.
    let same_major = |entry: &Entry| format!("{}@{}", entry.name, Major::of(&entry.version.0)).parse();
    for added in [needs, dependents.iter().flat_map(same_major).collect()] {
        let response = link.probe(resolve(&[asked, &added].concat())).await;
        if response.and_then(|response| merged(old, &response).ok()).is_some_and(|lock| lock.needed().is_ok()) {
            let added = Vec::from_iter(added.iter().map(Spec::to_string)).join(" ");
            return failure.with_hint(format!("run {}", shell::rerun(&[], &added)));
        }
    }
    *failure
}

/// Makes the node's advice to repair repeat this command, with its folder and its other options.
fn advise(failure: Failure) -> Failure {
    match failure.to_string().ends_with(REPAIR_HINT) {
        true => failure.with_hint(format!("to discard these changes, run: {}", shell::rerun(&[], "--repair"))),
        false => failure,
    }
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
    folder.try_lock()?;
    Ok(folder)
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
