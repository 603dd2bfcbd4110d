//! The inner frame of each message. Septa's channels add the outer one, a second length prefix.

use septa_core::varint;

/// Longest message with its inner frame that a Glueberry node sends or accepts by default.
pub const MAX_FRAME_LEN: usize = 1_048_607;

/// Prefixes `data` with its length, as Glueberry's serializer does.
pub fn frame(data: &[u8]) -> Vec<u8> {
    let mut framed = Vec::with_capacity(varint::MAX_LEN + data.len());
    varint::encode_to(data.len() as u64, &mut framed);
    framed.extend_from_slice(data);
    framed
}

/// Returns the data of an inner frame, or `None` if its length prefix is wrong.
pub fn unframe(framed: &[u8]) -> Option<&[u8]> {
    let (len, at) = varint::decode(framed, MAX_FRAME_LEN as u64).ok()??;
    let data = framed.get(at..)?;
    (data.len() as u64 == len).then_some(data)
}
