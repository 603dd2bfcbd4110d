//! `septa dht put` and `get`.

use std::io::{self, Write};

use base64ct::{Base64, Encoding};
use septa_driver::dht::{Dht, Key};
use serde_json::json;

use super::dht::failure;
use crate::{
    failure::Failure,
    output::{Output, warn},
    settings::dht::MAX_VALUE_LEN,
    small_file,
};

/// Returns the bytes of the argument, or standard input for `-`.
pub(super) fn read(value: String) -> Result<Vec<u8>, Failure> {
    if value != "-" {
        return Ok(value.into_bytes());
    }
    let bytes = small_file::read_from(io::stdin(), MAX_VALUE_LEN)
        .map_err(|error| small_file::cannot_read("standard input", &error))?;
    if bytes.is_empty() {
        warn(super::EMPTY_INPUT);
    }
    Ok(bytes.to_vec())
}

pub(super) async fn put(dht: &Dht, key: Key, value: &[u8], quorum: u8, output: Output) -> Result<(), Failure> {
    let servers = dht.put_quorum(key, value, quorum.into()).await.map_err(failure)?;
    output.result(format_args!("servers that store it: {servers}"), json!({ "ok": true, "servers": servers }));
    Ok(())
}

pub(super) async fn get(dht: &Dht, key: Key, quorum: Option<u8>, output: Output) -> Result<(), Failure> {
    let record = match quorum {
        Some(quorum) => dht.get_quorum(key, quorum.into()).await,
        None => dht.get(key).await,
    };
    let Some(record) = record.map_err(failure)? else {
        return Err(Failure::missing("no server has a value for this key", "check the spelling, or put it again"));
    };

    match (str::from_utf8(&record.value), output.is_json()) {
        (_, false) if !output.is_for_people() => write_exactly(record.value.to_vec()).await?,
        (Ok(text), false) => output.verbatim(text),
        (Ok(text), true) => output.result("", json!({ "ok": true, "value": text })),
        (Err(_), true) => output.result("", json!({ "ok": true, "base64": Base64::encode_string(&record.value) })),
        (Err(_), false) => return Err(Failure::new("the value is not UTF-8 text", "add > FILE, or --json for base64")),
    }
    Ok(())
}

/// Adds no line break, so that a pipe gets what `put` has read from one.
async fn write_exactly(value: Vec<u8>) -> Result<(), Failure> {
    let write = move || io::stdout().write_all(&value).and_then(|()| io::stdout().flush());
    match tokio::task::spawn_blocking(write).await.map_err(Failure::bug)? {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(Failure::new(
            format_args!("the output could not be written: {error}"),
            "free some space at its destination and try again",
        )),
        _ => Ok(()),
    }
}
