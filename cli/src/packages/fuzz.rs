//! The bodies of the fuzz targets for crates and lock files.

use std::io::Read;

use flate2::{
    Compression,
    read::{DeflateEncoder, GzEncoder},
};
use septa_driver::registry::Version;
use serde_json::json;

use super::{Crate, LockFile, index_line};
use crate::fuzz::assert_short;

/// As a crate, its tar archive, its manifest or its line, the input gives a short error or one line of the index.
pub(crate) fn crate_file(data: &[u8]) {
    // Few mutations of a compressed file get past its inflation, and few of an archive past its checksum.
    let mut tar = data.to_vec();
    for block in tar.as_chunks_mut::<512>().0.iter_mut().filter(|block| block[257..].starts_with(b"ustar")) {
        let mut header = tar::Header::from_byte_slice(block).clone();
        header.set_cksum();
        block.copy_from_slice(header.as_bytes());
    }
    let mut packed = Vec::new();
    GzEncoder::new(&tar[..], Compression::none()).read_to_end(&mut packed).expect("memory can be read");
    let mut deflated = Vec::new();
    DeflateEncoder::new(data, Compression::none()).read_to_end(&mut deflated).expect("memory can be read");
    for details in [data, &deflated] {
        let release = ("tool".parse().expect("it is a name"), Version::new(1, 0, 0));
        match index_line::unpack(details, (&release.0, &release.1), &mut { usize::MAX }) {
            Ok(line) => assert!(!line.contains('\n')),
            Err(why) => assert_short(why),
        }
    }
    let archives = [data, &packed].map(|file| Crate::parse(file).map_err(|why| why.to_string()));
    for parsed in archives.into_iter().chain([Crate::from_manifest(data)]) {
        match parsed {
            Ok(manifest) => assert!(!manifest.entry().to_string().contains('\n')),
            Err(why) => assert_short(why),
        }
    }
}

/// Errors are short, a file survives a round trip, and the releases that are needed need no others.
///
/// Few mutations leave a file valid. So after a `!`, a line is a release: name, version, size, checksum and needs.
pub(crate) fn lock_file(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let release = |line: &str| {
        let mut words = line.split(' ');
        let [name, version, size, sha256] = [(); 4].map(|()| words.next().unwrap_or_default());
        let (name, version, sha256, needs) = (json!(name), json!(version), json!(sha256), json!(Vec::from_iter(words)));
        let (id, indirect) = ("0".repeat(64), line.len() % 2 == 1);
        format!(
            "[[package]]\nname = {name}\nversion = {version}\nregistry = '15T'\nid = '{id}'\nsize = {size}\n\
             sha256 = {sha256}\nneeds = {needs}\nindirect = {indirect}\n"
        )
    };
    let releases = text.strip_prefix('!').map(|lines| String::from_iter(lines.lines().take(16).map(release)));
    let lock = match LockFile::parse(&releases.map_or(text.to_string(), |releases| format!("version = 1\n{releases}")))
    {
        Ok(lock) => lock,
        Err(failure) => return assert_short(failure),
    };
    let entries = |lock: &LockFile| json!(Vec::from_iter(lock.entries()));
    let again = LockFile::parse(&lock.text().expect("it is short")).expect("a written file can be read");
    assert_eq!(entries(&again), entries(&lock));
    match lock.needed() {
        Ok(needed) => assert_eq!(entries(&needed.needed().expect("none is missing")), entries(&needed)),
        Err(incomplete) => assert_short(*incomplete.failure),
    }
}
