//! The releases of the scenario, and their files.

use std::{fs, io, path::Path};

pub(super) struct Planned {
    pub(super) publisher: &'static str,
    pub(super) package: &'static str,
    /// Differs for all releases.
    pub(super) version: &'static str,
    pub(super) needs: Option<&'static str>,
    /// Names and lengths.
    files: &'static [(&'static str, usize)],
}

/// In the order of publication. The first comes whole with one answer, and the others have three pieces.
pub(super) const RELEASES: [Planned; 3] = [
    Planned { publisher: "alice", package: "json", version: "1.0.0", needs: None, files: &[("lib", 900)] },
    Planned { publisher: "bob", package: "tool", version: "0.3.0", needs: Some("json@1"), files: &[("bin", 600_000)] },
    Planned {
        publisher: "alice",
        package: "json",
        version: "1.1.0",
        needs: None,
        files: &[("empty", 0), ("lib", 300_000), ("tables", 250_000)],
    },
];

impl Planned {
    pub(super) fn write(&self, folder: &Path) -> io::Result<()> {
        fs::create_dir(folder)?;
        self.files.iter().try_for_each(|&(name, len)| fs::write(folder.join(name), self.bytes(name, len)))
    }

    pub(super) fn is_in(&self, folder: &Path) -> bool {
        let is_right = |&(name, len): &(&str, usize)| fs::read(folder.join(name)).ok() == Some(self.bytes(name, len));
        fs::read_dir(folder).is_ok_and(|found| found.count() == self.files.len()) && self.files.iter().all(is_right)
    }

    /// The length of a line does not divide that of a piece, so pieces differ.
    fn bytes(&self, name: &str, len: usize) -> Vec<u8> {
        let line = format!("{name:10}{:14}\n", self.version);
        line.repeat(len / line.len()).into()
    }
}
