//! Reads input that should be small, even if it turns out to be endless.

use std::{
    fmt::Display,
    fs::File,
    io::{self, Read},
    path::Path,
};

use septa_driver::text_file;
use zeroize::Zeroizing;

use crate::failure::Failure;

/// Reads a file of at most `max_len` bytes.
pub(crate) fn read(path: &Path, max_len: usize) -> Result<Zeroizing<Vec<u8>>, Failure> {
    let read = File::open(path).and_then(|file| {
        // The whole buffer is wiped, which takes time. Pipes and the files of /proc state no length.
        let stated = usize::try_from(file.metadata()?.len()).ok().filter(|len| (1..max_len).contains(len));
        read_with_capacity(file, stated.unwrap_or(max_len), max_len)
    });
    read.map_err(|error| cannot_read(path.display(), &error))
}

/// Converts an error of [`read_from`], or of opening its source.
pub(crate) fn cannot_read(name: impl Display, error: &io::Error) -> Failure {
    let hint = match error.kind() {
        io::ErrorKind::FileTooLarge => "check that it is the right file",
        _ => "check the path and its permissions",
    };
    Failure::new(format_args!("cannot read {name}: {error}"), hint)
}

/// Reads text in the encodings and with the line ends that editors save.
pub(crate) fn read_text(path: &Path, max_len: usize) -> Result<String, Failure> {
    let bytes = read(path, max_len)?;
    let text = text_file::decode(&bytes).map_err(|error| {
        Failure::new(format_args!("{}: {error}", path.display()), "check that it is the right file")
    })?;
    Ok(with_plain_line_ends(&text))
}

/// Decodes text whose comments can be in any encoding, such as Latin-1. Invalid bytes become U+FFFD.
pub(crate) fn lossy_text(bytes: &[u8]) -> String {
    text_file::decode(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes)).into_owned()
}

/// Turns CRLF and CR into LF.
pub(crate) fn with_plain_line_ends(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// Reads `source` to its end, which must come within `max_len` bytes.
pub(crate) fn read_from(source: impl Read, max_len: usize) -> io::Result<Zeroizing<Vec<u8>>> {
    read_with_capacity(source, max_len, max_len)
}

fn read_with_capacity(source: impl Read, expected_len: usize, max_len: usize) -> io::Result<Zeroizing<Vec<u8>>> {
    // A vector that grows would leave parts of a key in freed memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(expected_len + 1));
    if source.take(max_len as u64 + 1).read_to_end(&mut bytes)? > max_len {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, format!("it is longer than {max_len} bytes")));
    }
    Ok(bytes)
}
