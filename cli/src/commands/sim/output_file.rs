//! Protects existing files from `septa sim`: a file with other content is never overwritten.

use std::{
    fs,
    path::{self, Path, PathBuf},
};

use septa_sim::output_file::Kind;

use super::cannot_write;
use crate::{args::SimArgs, failure::Failure, output::warn};

/// Fails before the first run if an output file exists with other content, such as a private key.
pub(super) fn check(args: &SimArgs) -> Result<(), Failure> {
    let files = [(&args.save_plan, Kind::Plan), (&args.report, Kind::Report), (&args.export, Kind::Export)];
    let named: Vec<_> = files.into_iter().filter_map(|(file, kind)| Some((file.as_ref()?, kind))).collect();
    for (index, (file, kind)) in named.iter().copied().enumerate() {
        if named.iter().skip(index + 1).any(|(other, _)| resolve(other) == resolve(file)) {
            return Err(Failure::usage(format_args!("{} is named for two outputs", file.display())));
        }
        if !kind.can_replace(file).map_err(|error| cannot_write(file, &error))? {
            let what = kind.name();
            return Err(Failure::new(
                format_args!("{} exists and is not {what}: it was left as it is", file.display()),
                "choose another file",
            ));
        }
    }
    Ok(())
}

/// Returns the same path for each spelling of a file, which need not exist.
fn resolve(file: &Path) -> PathBuf {
    let file = path::absolute(file).unwrap_or_else(|_| file.to_owned());
    let in_real_folder = || Some(file.parent()?.canonicalize().ok()?.join(file.file_name()?));
    file.canonicalize().ok().or_else(in_real_folder).unwrap_or(file)
}

/// Copies `file` to `FILE.old-N` if it holds another plan. That may be written by hand, so that no seed brings it back.
pub(super) fn keep_other_plan(file: &Path, plan: &str) -> Result<(), Failure> {
    let len = fs::metadata(file).ok().filter(fs::Metadata::is_file).map_or(0, |metadata| metadata.len());
    if len == 0 || (len == plan.len() as u64 && fs::read(file).is_ok_and(|earlier| earlier == plan.as_bytes())) {
        return Ok(());
    }

    let mut number = 1;
    let copy = loop {
        let mut name = file.as_os_str().to_owned();
        name.push(format!(".old-{number}"));
        if fs::symlink_metadata(&name).is_err() {
            break PathBuf::from(name);
        }
        number += 1;
    };
    fs::copy(file, &copy).map_err(|error| cannot_write(&copy, &error))?;
    warn(format_args!("{} held another plan, which is now in {}", file.display(), copy.display()));
    Ok(())
}
