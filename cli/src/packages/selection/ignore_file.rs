//! Reads a file of ignore rules completely, or fails.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

use crate::{
    failure::Failure,
    git_pattern::{Pattern, names},
    small_file,
};

/// Maximum length of a file of rules or of git's settings, in bytes. Stops a wrong file from filling memory.
const MAX_LEN: usize = 1 << 20;

pub(super) struct IgnoreFile {
    /// The folder in which its patterns begin.
    pub(super) folder: PathBuf,
    pub(super) patterns: Vec<Pattern>,
}

impl IgnoreFile {
    /// A missing file has no patterns.
    pub(super) fn load(file: &Path, folder: &Path, ignores_case: bool) -> Result<Self, Failure> {
        // Git's lists for macOS name files whose names end in CR. Any other CR ends a line.
        let text = read(file)?.unwrap_or_default().replace("Icon\r\r", "Icon[\r]\r").replace("[\r]", "[[:cntrl:]]");

        let mut patterns = Vec::new();
        for (number, line) in (1..).zip(small_file::with_plain_line_ends(&text).lines()) {
            let wrong = |why: &dyn std::fmt::Display, hint| {
                Failure::new(format_args!("line {number} of {} {why}", file.display()), hint)
            };
            // `cat` leaves the mark of each file at the start of a line.
            let line = line.trim_start_matches('\u{feff}');
            // PowerShell's `>>` appends UTF-16 to a file of any encoding.
            if line.contains('\0') || line.contains(char::REPLACEMENT_CHARACTER) && !line.starts_with('#') {
                return Err(wrong(&"is not UTF-8 text", "save the file as UTF-8"));
            }
            if let Some(mut pattern) = Pattern::parse(line).map_err(|why| wrong(&why, "correct or delete that line"))? {
                pattern.ignores_case = ignores_case;
                patterns.push(pattern);
            }
        }
        Ok(Self { folder: folder.into(), patterns })
    }

    /// Returns the names that lead from the folder to a path below it.
    pub(super) fn names_of<'a>(&self, path: &'a Path) -> Vec<&'a [u8]> {
        names(path.strip_prefix(&self.folder).unwrap_or(path))
    }

    /// Returns the last pattern that matches a path below the folder.
    pub(super) fn matching(&self, path: &Path, is_dir: bool) -> Option<&Pattern> {
        let names = names(path.strip_prefix(&self.folder).ok()?);
        self.patterns.iter().rfind(|pattern| pattern.matches(&names, is_dir))
    }
}

/// Returns the text of a file, or `None` if there is certainly no such file.
pub(super) fn read(file: &Path) -> Result<Option<String>, Failure> {
    match file.symlink_metadata().map_err(|error| error.kind()) {
        Err(ErrorKind::NotFound | ErrorKind::NotADirectory) => return Ok(None),
        // This is how a list is switched off.
        _ if file.canonicalize().is_ok_and(|real| real == Path::new("/dev/null")) => return Ok(None),
        // Opening a pipe would wait for ever.
        _ if file.metadata().is_ok_and(|found| !found.is_file()) => {
            return Err(Failure::new(format_args!("{} is not a file", file.display()), "replace or delete it"));
        }
        _ => {}
    }
    let bytes = small_file::read(file, MAX_LEN)?;
    // The reverse of PowerShell's `>>`: the appended lines would pass for other characters.
    if bytes.starts_with(b"\xff\xfe") && bytes.ends_with(b"\n") {
        return Err(Failure::new(format_args!("{} mixes UTF-16 and UTF-8", file.display()), "save the file as UTF-8"));
    }
    Ok(Some(small_file::lossy_text(&bytes)))
}
