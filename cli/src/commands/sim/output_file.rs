//! Protects existing files from `septa sim`: a file with other content is never overwritten.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Read},
    path::Path,
};

use septa_driver::text_file;
use septa_sim::plan::Plan;

use super::cannot_write;
use crate::{args::SimArgs, failure::Failure};

/// How many bytes of a file are examined. The smallest failing plan is much shorter.
const START: u64 = 64 * 1024;

/// The kind of content of a file.
#[derive(Clone, Copy)]
enum Kind {
    Plan,
    Report,
    Export,
}

/// Fails before the first run if an output file exists with other content, such as a private key.
pub(super) fn check(args: &SimArgs) -> Result<(), Failure> {
    let files = [(&args.save_plan, Kind::Plan), (&args.report, Kind::Report), (&args.export, Kind::Export)];
    let named: Vec<_> = files.into_iter().filter_map(|(file, kind)| Some((file.as_ref()?, kind))).collect();
    for (index, (file, kind)) in named.iter().copied().enumerate() {
        if named.iter().skip(index + 1).any(|(other, _)| *other == file) {
            return Err(Failure::usage(format_args!("{} is named for two outputs", file.display())));
        }
        if !is_free(file, kind).map_err(|error| cannot_write(file, &error))? {
            let what = kind.name();
            return Err(Failure::new(
                format_args!("{} exists and is not {what}: it was left as it is", file.display()),
                "choose another file",
            ));
        }
    }
    Ok(())
}

/// Whether the file can be replaced without losing anything. Errors in creating it are reported when it is written.
fn is_free(file: &Path, kind: Kind) -> io::Result<bool> {
    match fs::metadata(file) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => return Ok(true),
        // A terminal or a pipe has nothing to lose.
        Ok(metadata) if !metadata.is_file() || metadata.len() == 0 => return Ok(true),
        metadata => metadata?,
    };
    let mut start = Vec::new();
    File::open(file)?.take(START).read_to_end(&mut start)?;
    // The last character may be cut in two.
    let text = text_file::decode(&start).unwrap_or_else(|_| String::from_utf8_lossy(&start));
    Ok(kind.is_in(&text))
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Self::Plan => "a plan",
            Self::Report => "a report of septa sim",
            Self::Export => "an export of septa sim",
        }
    }

    fn is_in(self, text: &str) -> bool {
        match self {
            // A file of comments alone is a valid plan, but it may be anything.
            Self::Plan => text.parse::<Plan>().is_ok_and(|plan| plan.scenario.is_some()),
            Self::Report => text.starts_with("<!doctype html>") && text.contains(", seed "),
            Self::Export => text.lines().next().is_some_and(|line| line.starts_with("# ") && line.contains(", seed ")),
        }
    }
}
