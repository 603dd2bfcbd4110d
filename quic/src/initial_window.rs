//! Lets streams start with less credit than their full window, for which quinn has no setting.
//!
//! A peer that ignores the lower credit gains nothing, because the connection's window bounds the memory.

use quinn_proto::{VarInt, coding::Codec};
use septa_core::{quic::STREAM_WINDOW, yamux};

/// `initial_max_stream_data_bidi_local` and `initial_max_stream_data_bidi_remote` (RFC 9000, section 18.2).
const PARAMETERS: [u64; 2] = [5, 6];
/// The credit of a new stream: for the library's buffer, and for the session's queue.
const CREDIT: VarInt = VarInt::from_u32(STREAM_WINDOW + yamux::INITIAL_WINDOW);

/// Lowers the credit of new streams in this end's encoded transport parameters.
pub(crate) fn lower(mut encoded: &mut [u8]) {
    while let Some((id, mut value, rest)) = split_first(encoded) {
        if PARAMETERS.contains(&id)
            && value.len() == size_of::<u32>()
            && VarInt::decode(&mut &*value).is_ok_and(|credit| credit > CREDIT)
        {
            CREDIT.encode(&mut value);
        }
        encoded = rest;
    }
}

/// Returns the id and the value of the first parameter, and the other parameters.
fn split_first(encoded: &mut [u8]) -> Option<(u64, &mut [u8], &mut [u8])> {
    let mut unread = &*encoded;
    let id = VarInt::decode(&mut unread).ok()?.into_inner();
    let len = VarInt::decode(&mut unread).ok()?.into_inner().try_into().ok()?;

    let header_len = encoded.len() - unread.len();
    let (value, rest) = encoded.get_mut(header_len..)?.split_at_mut_checked(len)?;
    Some((id, value, rest))
}
