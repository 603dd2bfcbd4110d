//! The releases of the scenario, and their files.

use std::{io, path::Path};

use septa_driver::Disk;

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
    /// Writes the files into a folder with the name of the version.
    pub(super) async fn write(&self, disk: &Disk) -> io::Result<()> {
        disk.create_dir_all(self.version).await?;
        for &(name, len) in self.files {
            disk.write(Path::new(self.version).join(name), self.bytes(name, len)).await?;
        }
        Ok(())
    }

    /// Whether the folder with the name of the version has exactly the files.
    pub(super) async fn is_on(&self, disk: &Disk) -> bool {
        for &(name, len) in self.files {
            if disk.read(Path::new(self.version).join(name)).await.ok() != Some(self.bytes(name, len)) {
                return false;
            }
        }
        disk.list(self.version).await.is_ok_and(|found| found.len() == self.files.len())
    }

    /// The length of a line does not divide that of a piece, so pieces differ.
    fn bytes(&self, name: &str, len: usize) -> Vec<u8> {
        let line = format!("{name:10}{:14}\n", self.version);
        line.repeat(len / line.len()).into()
    }
}
