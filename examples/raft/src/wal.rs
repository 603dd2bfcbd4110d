//! A write-ahead log. Each line of its file has a checksum and a record in JSON.

use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use septa::Disk;
use serde::{Serialize, de::DeserializeOwned};

use crate::Mistake;

const FULL_DISK_DELAY: Duration = Duration::from_secs(1);

pub struct Wal {
    disk: Disk,
    path: PathBuf,
    /// The end of the last complete record.
    len: u64,
    mistake: Option<Mistake>,
}

impl Wal {
    /// Opens or creates the log in `folder`, and returns it with its records.
    pub async fn open<T: DeserializeOwned>(
        disk: Disk,
        folder: &Path,
        mistake: Option<Mistake>,
    ) -> io::Result<(Self, Vec<T>)> {
        let path = folder.join("log");
        wait_for_space(|| disk.create_dir_all(folder)).await?;
        wait_for_space(|| disk.append(&path, [])).await?;
        disk.sync(folder).await?;

        let mut records = Vec::new();
        let mut len = 0;
        for line in disk.read(&path).await?.split_inclusive(|byte| *byte == b'\n') {
            // A crash can tear the last write, which was never acknowledged.
            let Some(json) = verify(line) else { break };
            records.push(serde_json::from_str(json)?);
            len += line.len() as u64;
        }
        disk.set_len(&path, len).await?;
        disk.sync(&path).await?;

        Ok((Self { disk, path, len, mistake }, records))
    }

    /// Returns once `record` would survive a crash.
    pub async fn append(&mut self, record: &impl Serialize) -> io::Result<()> {
        let json = serde_json::to_string(record)?;
        let line = format!("{} {json}\n", checksum(&json));

        // A failed write can leave a part of the line, which the next attempt overwrites.
        wait_for_space(|| self.disk.write_at(&self.path, self.len, line.clone())).await?;
        if self.mistake != Some(Mistake::NoSync) {
            self.disk.sync(&self.path).await?;
        }
        self.len += line.len() as u64;
        Ok(())
    }
}

fn checksum(json: &str) -> String {
    format!("{:08x}", crc32fast::hash(json.as_bytes()))
}

/// Returns the JSON of a line that is intact.
fn verify(line: &[u8]) -> Option<&str> {
    let line = str::from_utf8(line).ok()?.strip_suffix('\n')?;
    let (expected, json) = line.split_once(' ')?;
    (checksum(json) == expected).then_some(json)
}

/// Repeats `write` while the disk is full, because openraft stops for good at the first error of its storage.
async fn wait_for_space<F: Future<Output = io::Result<()>>>(write: impl Fn() -> F) -> io::Result<()> {
    loop {
        match write().await {
            Err(error) if error.kind() == io::ErrorKind::StorageFull => eprintln!("cannot write the log: {error}"),
            result => return result,
        }
        tokio::time::sleep(FULL_DISK_DELAY).await;
    }
}
