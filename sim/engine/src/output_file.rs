//! The files that a check and `septa sim` write. It is not for applications, and can change in any release.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Read},
    path::Path,
};

use septa_driver::text_file;

use crate::plan::Plan;

/// How many bytes of a file are examined. The smallest failing plan is much shorter.
const START: u64 = 64 * 1024;

/// The kind of content of a file.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// The faults of a run.
    Plan,
    /// The page that shows a run.
    Report,
    /// Every event of a run.
    Export,
}

impl Kind {
    /// Whether the file can be replaced without losing anything. Errors in creating it are reported when it is written.
    pub fn can_replace(self, file: &Path) -> io::Result<bool> {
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
        Ok(self.is_in(&text))
    }

    /// Returns the words for this kind in an error.
    pub fn name(self) -> &'static str {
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
            // A plan can begin with a comment that looks like the title of an export.
            Self::Export if Self::Plan.is_in(text) => false,
            Self::Export => text.lines().next().is_some_and(|line| line.starts_with("# ") && line.contains(", seed ")),
        }
    }
}

/// Quotes a path or a name for a shell, if needed.
pub fn quoted(word: &str) -> String {
    let is_plain = word.chars().all(|letter| letter.is_alphanumeric() || "/._-+".contains(letter));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}
