//! The paths that `septa send` was given.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    path::{Path, PathBuf},
};

use super::{excludes::Excludes, pipe};
use crate::{commands::source_path, failure::Failure};

/// A path to send.
pub(super) struct Source {
    /// Its name at the receiver.
    pub(super) name: OsString,
    pub(super) typed: PathBuf,
    /// `None` for a stream, which is read into a file first.
    pub(super) real: Option<PathBuf>,
}

/// Checks the paths, and gives each a name of its own. `tell` gets each name that had to change.
pub(super) fn find(paths: &[PathBuf], excludes: &mut Excludes, tell: impl Fn(&Source)) -> Result<Vec<Source>, Failure> {
    let (mut sources, mut names) = (Vec::new(), BTreeMap::<OsString, Vec<Option<PathBuf>>>::new());
    for typed in paths {
        let real = match source_path::resolve(typed, format_args!("{typed:?}")) {
            _ if typed == Path::new("-") => None,
            Ok(real) => Some(real),
            Err(_) if pipe::is_stream(typed, paths.len() == 1) => None,
            // A shell's `*` also names sockets, and links that lead nowhere.
            Err(_) if paths.len() > 1 && typed.symlink_metadata().is_ok() => Some(typed.clone()),
            Err(failure) => return Err(failure),
        };
        // A link keeps its own name, and `.` gets that of the folder.
        let name = typed.file_name().filter(|_| typed != Path::new("-")).or(real.as_deref().and_then(Path::file_name));
        let name = name.map_or(if real.is_some() { "root" } else { "stdin" }.into(), OsString::from);
        let mut source = Source { name, typed: typed.clone(), real };
        let same = names.entry(source.name.clone()).or_default();
        if same.contains(&source.real)
            || source
                .real
                .as_ref()
                .is_some_and(|real| !excludes.add_root(source.name.as_ref(), typed, real, paths.len() == 1))
        {
            continue;
        }
        same.push(source.real.clone());
        if let first @ 2.. = same.len() {
            let is_free = |name: &OsString| !names.contains_key(name) && !paths.iter().any(|path| path.ends_with(name));
            source.name = (first..).map(|number| numbered(&source.name, number)).find(is_free).unwrap_or_default();
            names.insert(source.name.clone(), Vec::new());
            tell(&source);
        }
        sources.push(source);
    }
    excludes.check_flaws()?;
    let arrives = |path: &Path| path.is_file() || path.is_dir() || path.is_symlink();
    if !sources.iter().any(|source| source.real.as_deref().is_none_or(arrives)) {
        let what = "there is nothing to send: each path is excluded, or is a socket, pipe or device";
        return Err(Failure::usage(what).with_hint("check the paths and patterns"));
    }
    if sources.iter().all(|source| source.real.as_deref().is_some_and(|real| excludes.empties(real))) {
        let what = format!("there is nothing to send: --exclude leaves out everything in {:?}", sources[0].typed);
        return Err(Failure::usage(what).with_hint("check the patterns"));
    }
    Ok(sources)
}

fn numbered(name: &OsString, number: usize) -> OsString {
    let path = Path::new(name);
    let mut numbered = path.file_stem().unwrap_or(name).to_owned();
    numbered.push(format!(" ({number}){}", if path.extension().is_some() { "." } else { "" }));
    numbered.push(path.extension().unwrap_or_default());
    numbered
}
