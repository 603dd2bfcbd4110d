//! `septa dht put` and `get`.

use std::io;

use base64ct::{Base64, Encoding};
use septa_driver::dht::{Dht, Key};
use serde_json::json;

use super::dht::failure;
use crate::{failure::Failure, output::Output, settings::dht::MAX_VALUE_LEN, small_file};

/// Returns the bytes of the argument, or standard input for `-`.
pub(super) fn read(value: String) -> Result<Vec<u8>, Failure> {
    if value != "-" {
        return Ok(value.into_bytes());
    }
    match small_file::read_from(io::stdin(), MAX_VALUE_LEN) {
        Ok(bytes) => Ok(bytes.to_vec()),
        Err(error) => Err(small_file::cannot_read("standard input", &error)),
    }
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
        (Ok(text), false) => output.verbatim(text),
        (Ok(text), true) => output.result("", json!({ "ok": true, "value": text })),
        (Err(_), true) => output.result("", json!({ "ok": true, "base64": Base64::encode_string(&record.value) })),
        (Err(_), false) => return Err(Failure::new("the value is not UTF-8 text", "--json prints it in base64")),
    }
    Ok(())
}
