//! Reads the committed corpora. The tests of the benchmarks and of the program include this file.
//!
//! `docs/contributing/fuzzing.md` describes their layout, and `fuzz/run` writes the packs.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// A committed input.
pub(crate) struct Input {
    /// Its file in `fuzz/corpus`, with the line if that is a pack.
    pub(crate) place: String,
    pub(crate) bytes: Vec<u8>,
}

/// Returns the path of `fuzz/corpus`.
pub(crate) fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz/corpus")
}

/// Returns the names of a folder's files, in order.
pub(crate) fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

/// Returns the packed and the named inputs of a target.
///
/// # Panics
/// If the pack is missing or damaged, a file is named by a hash, or there is no input.
pub(crate) fn inputs(target: &str) -> Vec<Input> {
    let pack = format!("{target}.hex");
    let text = fs::read_to_string(folder().join(&pack)).unwrap_or_else(|error| panic!("{pack}: {error}"));
    let packed = unpack(&text).unwrap_or_else(|why| panic!("{pack}: {why}"));
    let mut inputs = Vec::new();
    for (line, bytes) in (1..).zip(packed) {
        inputs.push(Input { place: format!("{pack}:{line}"), bytes });
    }

    // Git keeps no empty folder, so a target without named inputs has none.
    let named = folder().join(target);
    if named.exists() {
        for name in names(&named) {
            let place = format!("{target}/{name}");
            assert!(!has_hash(&name), "{place}: name it for what it found, or run fuzz/run --minimise {target}");
            inputs.push(Input { place, bytes: fs::read(named.join(name)).unwrap() });
        }
    }

    assert!(!inputs.is_empty(), "the corpus of {target} is empty");
    inputs
}

/// Whether a name ends in a SHA-1 hash, as libFuzzer's names of inputs and of findings do.
pub(crate) fn has_hash(name: &str) -> bool {
    name.bytes().rev().take_while(u8::is_ascii_hexdigit).count() >= 40
}

/// Decodes the lines of a pack.
pub(crate) fn unpack(text: &str) -> Result<Vec<Vec<u8>>, String> {
    if text == "none\n" {
        return Ok(Vec::new());
    }
    let text = text.strip_suffix('\n').ok_or("it is empty or cut short")?;

    let mut inputs: Vec<Vec<u8>> = Vec::new();
    for (number, line) in (1..).zip(text.split('\n')) {
        let input =
            decode(line).ok_or(format!("line {number} is not 0x and pairs of lower-case hexadecimal digits"))?;
        if inputs.last().is_some_and(|previous| *previous >= input) {
            return Err(format!("line {number} is repeated or out of order; sort the file with LC_ALL=C sort -u"));
        }
        inputs.push(input);
    }
    Ok(inputs)
}

fn decode(line: &str) -> Option<Vec<u8>> {
    let digit = |byte: u8| match byte {
        b'0'..=b'9' => Some(byte - b'0'),
        b'a'..=b'f' => Some(byte - b'a' + 10),
        _ => None,
    };
    let pairs = line.strip_prefix("0x")?.as_bytes().chunks(2);
    pairs.map(|pair| Some(digit(pair[0])? * 16 + digit(*pair.get(1)?)?)).collect()
}
