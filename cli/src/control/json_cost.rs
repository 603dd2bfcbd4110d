//! Tells what a line of JSON costs before it is parsed, which can be ninety times its length.

/// Returns at least the bytes that JSON takes as a `Value`, and again as text.
pub(super) fn memory_of(json: &[u8]) -> usize {
    let (mut bytes, mut memory, mut is_quoted) = (json.iter(), json.len().saturating_mul(3), false);
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_quoted = !is_quoted,
            b'\\' => _ = bytes.next(),
            _ if is_quoted => {}
            // The first node of a tree has room for eleven fields, and a vector for four values.
            b'{' => memory = memory.saturating_add(768),
            b'[' | b',' => memory = memory.saturating_add(192),
            _ => {}
        }
    }
    memory
}

#[cfg(test)]
mod tests {
    use septa_core::testing::fuzz::Heap;
    use serde_json::Value;

    use super::*;
    use crate::fuzz::ALLOCATOR;

    #[test]
    fn the_memory_of_a_line_is_known_before_it_is_parsed() {
        for item in ["0", "[0]", "[[[[0]]]]", r#"{"":0}"#, r#"{"\"":{"a":"b"}}"#, r#""{{{{{{{{,,,,[[[[""#] {
            let json = format!("[{}]", [item; 1025].join(","));
            let before = ALLOCATOR.live();
            ALLOCATOR.restart_peak();
            drop(json.parse::<Value>().unwrap().to_string());
            let peak = usize::try_from(ALLOCATOR.peak() - before).unwrap();
            assert!((peak..6 * peak).contains(&memory_of(json.as_bytes())), "{item}: {peak}");
        }
    }
}
