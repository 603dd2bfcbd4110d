//! A crate's line in cargo's index, which travels in the catalogue as the details of its release.

use std::io::{self, Read};

use flate2::{
    Compression,
    read::{DeflateDecoder, DeflateEncoder},
};
use septa_driver::registry::{Name, Release, Version};
use serde::Deserialize;

use super::{Crate, Text, call::hex, crate_file::is_release};
use crate::escape;

/// Maximum length of a line, in bytes. Stops short details from inflating to gigabytes.
const MAX_LEN: usize = 8 << 20;

/// The fields that must agree with the release.
#[derive(Deserialize)]
struct Identity {
    name: String,
    vers: Text<Version>,
}

/// Returns the details for a crate.
pub(super) fn pack(manifest: &Crate) -> Vec<u8> {
    deflate(&manifest.entry().to_string())
}

fn deflate(line: &str) -> Vec<u8> {
    let mut details = Vec::new();
    DeflateEncoder::new(line.as_bytes(), Compression::best()).read_to_end(&mut details).expect("memory can be read");
    details
}

/// Returns the line in the details of a release. What is inflated is taken from `room`, even if it is refused.
pub(super) fn unpack(details: &[u8], release: (&Name, &Version), room: &mut usize) -> io::Result<String> {
    let (limit, mut line) = (MAX_LEN.min(*room), Vec::new());
    let read = DeflateDecoder::new(details).take(limit as u64 + 1).read_to_end(&mut line);
    *room = room.saturating_sub(line.len());
    if read? > limit {
        return Err(io::Error::other(format!("its line is longer than the {limit} bytes that the page has room for")));
    }
    let line = String::from_utf8(line).map_err(io::Error::other)?;
    let Identity { name, vers } = serde_json::from_str(&line).map_err(|why| io::Error::other(escape::excerpt(why)))?;
    // A second line could describe any other version.
    if line.contains('\n') || !line.ends_with('}') || !is_release(&name, &vers.0, release.0, release.1) {
        return Err(io::Error::other("its line has another name or version"));
    }
    Ok(line)
}

/// Adds the fields that the catalogue has to a line, and ends it.
pub(super) fn complete(line: &str, release: &Release, is_yanked: bool) -> String {
    let fields = line.strip_suffix('}').unwrap_or(line);
    format!("{fields},\"cksum\":\"{}\",\"yanked\":{is_yanked}}}\n", hex(&release.sha256))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_read_up_to_the_limits_and_only_for_its_release() {
        let (name, version) = ("tool".parse().unwrap(), Version::new(1, 0, 0));
        let is_read = |line: &str, room: &mut usize| unpack(&deflate(line), (&name, &version), room).is_ok();
        let line = r#"{"name":"Tool","vers":"1.0.0+a"}"#;
        let padded = |len: usize| " ".repeat(len - line.len()) + line;
        let mut room = 2 * MAX_LEN + 101;
        let lens = [MAX_LEN + 1, MAX_LEN, 60, 41];
        assert_eq!(lens.map(|len| is_read(&padded(len), &mut room)), [false, true, true, false]);
        for other in [&line.replace("1.0.0", "1.0.1"), &line.replace(',', ",\n"), r#"["tool","1.0.0"]"#, "{}"] {
            assert!(!is_read(other, &mut 100), "{other}");
        }
    }
}
