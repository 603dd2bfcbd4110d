//! Files that survive a crash, for the applications whose bug lies elsewhere.

use std::{
    io::{self, ErrorKind},
    time::Duration,
};

use septa::sim::{Context, Disk};
use serde::{Serialize, de::DeserializeOwned};

/// Replaces a file atomically, and returns once that survives a crash. Waits while the disk is full.
pub(crate) async fn save(cx: &Context, name: &str, value: &impl Serialize) {
    let bytes = serde_json::to_vec(value).expect("the value has a JSON form");
    while replace(cx.disk(), name, &bytes).await.is_err() {
        cx.sleep(Duration::from_secs(1)).await;
    }
}

async fn replace(disk: &Disk, name: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = format!("{name}.new");
    disk.write(&temporary, bytes).await?;
    disk.sync(&temporary).await?;
    disk.rename(&temporary, name).await?;
    disk.sync(".").await
}

/// Returns the value that was [saved](save) last, or the default.
pub(crate) async fn load<T: DeserializeOwned + Default>(cx: &Context, name: &str) -> T {
    match read(cx, name).await {
        Some(text) => serde_json::from_str(&text).expect("a saved file is complete"),
        None => T::default(),
    }
}

/// Returns the text of a file, or `None` if there is no such file.
pub(crate) async fn read(cx: &Context, name: &str) -> Option<String> {
    match cx.disk().read(name).await {
        Ok(bytes) => Some(String::from_utf8_lossy(&bytes).into_owned()),
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        Err(error) => panic!("cannot read {name}: {error}"),
    }
}
