//! Authenticates the first packet of a connection, which quinn does only after the node has admitted it.
//!
//! A packet that fails is dropped (RFC 9000, section 12.2). Honest dialers send such packets, too: their keys derive from
//! the first connection id, which this end forgets when the handshake times out.

use std::io::Cursor;

use bytes::BytesMut;
use quinn_proto::{FixedLengthConnectionIdParser, ProtectedHeader, crypto::ServerConfig};

use crate::config::{CONNECTION_ID_LEN, VERSION};

/// The bits of the first byte that hold the length of the packet number, minus one (RFC 9000, section 17.2).
const NUMBER_LEN_BITS: u8 = 0x03;

/// Whether a datagram begins with an Initial packet that the keys of its own connection id decrypt.
pub(crate) fn is_authentic(crypto: &dyn ServerConfig, datagram: &[u8]) -> bool {
    decrypt(crypto, datagram).is_some()
}

fn decrypt(crypto: &dyn ServerConfig, datagram: &[u8]) -> Option<()> {
    let mut cursor = Cursor::new(BytesMut::from(datagram));
    let parser = FixedLengthConnectionIdParser::new(CONNECTION_ID_LEN);
    let Ok(ProtectedHeader::Initial(initial)) = ProtectedHeader::decode(&mut cursor, &parser, &[VERSION], true) else {
        return None;
    };
    let number_at = usize::try_from(cursor.position()).ok()?;
    let mut packet = cursor.into_inner();
    packet.truncate(number_at.checked_add(initial.len.try_into().ok()?)?);

    let keys = crypto.initial_keys(initial.version, &initial.dst_cid).ok()?;
    keys.header.remote.decrypt(number_at, &mut packet);
    let header_len = number_at + usize::from(packet.first()? & NUMBER_LEN_BITS) + 1;
    let number = packet.get(number_at..header_len)?.iter().fold(0, |number, byte| (number << 8) | u64::from(*byte));

    let header = packet.split_to(header_len);
    keys.packet.remote.decrypt(number, &header, &mut packet).ok()
}
