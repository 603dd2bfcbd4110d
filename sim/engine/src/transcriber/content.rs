//! Makes the bytes of a message readable.

use cbor4ii::core::{Value, dec::Decode, utils::SliceReader};
use septa_core::{Format, varint};
use serde::de::IgnoredAny;

/// Maximum number of bytes that are kept of a message.
pub(super) const MAX_KEPT: usize = 32 * 1024;
/// Maximum number of bytes that are shown of binary data.
const MAX_BINARY: usize = 32;
/// Maximum number of messages into which one write is split. A write with more is shown as one.
pub(super) const MAX_PARTS: usize = 64;

/// The user's description of a message, given its protocol and its bytes.
pub(crate) type Formatter<'f> = &'f dyn Fn(&str, &[u8]) -> Option<String>;

/// The start of a message, and its whole length.
#[derive(Default)]
pub(super) struct Content {
    pub(super) kept: Vec<u8>,
    pub(super) len: usize,
}

impl Content {
    pub(super) fn of(bytes: &[u8]) -> Self {
        let mut content = Self::default();
        content.extend(bytes);
        content
    }

    pub(super) fn extend(&mut self, bytes: &[u8]) {
        let room = MAX_KEPT - self.kept.len();
        self.kept.extend_from_slice(&bytes[..bytes.len().min(room)]);
        self.len += bytes.len();
    }

    pub(super) fn skip(&mut self, len: usize) {
        self.kept.drain(..len);
        self.len -= len;
    }

    /// Returns the first line, if that is text, and the length. Other bytes are usually encrypted or compressed.
    pub(super) fn summarize(&self, protocol: &str, formatter: Formatter<'_>) -> String {
        if self.kept.len() == self.len
            && let Some(text) = formatter(protocol, &self.kept)
        {
            return text;
        }
        let unit = if self.len == 1 { "byte" } else { "bytes" };
        match self.kept.split(|byte| *byte == b'\n').next().and_then(text) {
            Some(line) => format!("({} {unit}) {}", self.len, line.trim_end()),
            None => format!("({} {unit})", self.len),
        }
    }

    /// Describes the content. If it is a write to a stream of unknown framing, it can have several messages.
    pub(super) fn describe(&self, protocol: &str, is_write: bool, formatter: Formatter<'_>) -> String {
        if self.kept.len() < self.len {
            return format!("{} bytes: {}...", self.len, self.kept[..MAX_BINARY].escape_ascii());
        }
        let messages = if is_write { split(&self.kept) } else { vec![self.kept.as_slice()] };
        let describe = |bytes| formatter(protocol, bytes).unwrap_or_else(|| readable(bytes));
        Vec::from_iter(messages.into_iter().map(describe)).join(" | ")
    }
}

/// Returns a length at the start of some bytes, and the number of bytes that it takes.
type Prefix = fn(&[u8]) -> Option<(u64, usize)>;

/// Removes length prefixes, if those of libp2p or of tokio's `LengthDelimitedCodec` fit a write exactly.
fn split(write: &[u8]) -> Vec<&[u8]> {
    // The first byte of a value can equal its length by chance.
    if Format::Json.decode::<IgnoredAny>(write).is_ok() || cbor(write).is_some() {
        return vec![write];
    }
    let prefixes: [Prefix; 2] = [
        |bytes| varint::decode(bytes, varint::MAX_VALUE).ok()?,
        |bytes| Some((u32::from_be_bytes(*bytes.first_chunk()?).into(), 4)),
    ];
    prefixes.into_iter().find_map(|prefix| split_by(prefix, write)).unwrap_or_else(|| vec![write])
}

fn split_by(prefix: Prefix, mut rest: &[u8]) -> Option<Vec<&[u8]>> {
    let mut messages = Vec::new();
    while !rest.is_empty() {
        let (len, prefix_len) = prefix(rest)?;
        // A zero is more likely part of a number than an empty message.
        if len == 0 || messages.len() == MAX_PARTS {
            return None;
        }
        rest = &rest[prefix_len..];
        messages.push(rest.split_off(..usize::try_from(len).ok()?)?);
    }
    Some(messages)
}

fn readable(bytes: &[u8]) -> String {
    match (text(bytes), cbor(bytes)) {
        // Short strings and negative numbers of CBOR are also valid text, and the format is not on the wire.
        (Some(text), Some(value)) => format!("{text} (as CBOR: {})", notation(&value)),
        (Some(text), None) => text.to_owned(),
        (None, Some(value)) => notation(&value),
        (None, None) => binary(bytes),
    }
}

fn text(bytes: &[u8]) -> Option<&str> {
    let text = str::from_utf8(bytes).ok()?;
    let is_printable = text.chars().all(|char| !char.is_control() || matches!(char, '\n' | '\r' | '\t'));
    (is_printable && !text.trim().is_empty()).then_some(text)
}

fn cbor(bytes: &[u8]) -> Option<Value> {
    // This bounds the nesting and the declared lengths, and refuses bytes after the value.
    Format::Cbor.decode::<IgnoredAny>(bytes).ok()?;
    Value::decode(&mut SliceReader::new(bytes)).ok()
}

/// Writes a value like JSON, without quotes around keys.
fn notation(value: &Value) -> String {
    let field = |(key, value): &(Value, Value)| match key {
        Value::Text(key) => format!("{key}: {}", notation(value)),
        _ => format!("{}: {}", notation(key), notation(value)),
    };
    match value {
        Value::Null => "null".to_owned(),
        Value::Bool(value) => value.to_string(),
        Value::Integer(number) => number.to_string(),
        Value::Float(number) => format!("{number:?}"),
        Value::Bytes(bytes) => binary(bytes),
        Value::Text(text) => format!("{text:?}"),
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(notation)).join(", ")),
        Value::Map(fields) => format!("{{{}}}", Vec::from_iter(fields.iter().map(field)).join(", ")),
        other => format!("{other:?}"),
    }
}

fn binary(bytes: &[u8]) -> String {
    let digits = Vec::from_iter(bytes.iter().take(MAX_BINARY).map(|byte| format!("{byte:02x}"))).concat();
    match bytes.len() {
        0 => "(empty)".to_owned(),
        1..=MAX_BINARY => format!("0x{digits}"),
        len => format!("0x{digits}... ({len} bytes)"),
    }
}
