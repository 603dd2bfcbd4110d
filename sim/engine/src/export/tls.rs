//! Decodes the TLS records that one end of a connection sends.

use super::{listener::Listener, plain::Plain, sealed::Sealed, wire::Stop};

const CHANGE_CIPHER_SPEC: u8 = 20;
const ALERT: u8 = 21;
const HANDSHAKE: u8 = 22;
const APPLICATION_DATA: u8 = 23;
const KEY_UPDATE: u8 = 24;

/// Whether these two bytes start a record. No multistream-select line has a 3 behind its length.
pub(super) fn starts_record(start: [u8; 2]) -> bool {
    matches!(start, [CHANGE_CIPHER_SPEC..=APPLICATION_DATA, 3])
}

/// Decodes one record, and returns the remaining bytes.
pub(super) fn record<'b>(
    bytes: &'b [u8],
    plain: &mut Plain,
    sealed: &Sealed,
    out: &mut dyn Listener,
) -> Result<&'b [u8], Stop> {
    let (&[outer_type, _, _, high, low], rest) = bytes.split_first_chunk().ok_or(Stop::Incomplete)?;
    let (body, rest) = rest.split_at_checked(u16::from_be_bytes([high, low]).into()).ok_or(Stop::Incomplete)?;
    // Septa does not pad, so the type is the last byte of what was sealed.
    let inner = if outer_type == APPLICATION_DATA { sealed.take(body) } else { Some([body, &[outer_type]].concat()) };
    match inner.as_deref() {
        Some([data @ .., APPLICATION_DATA]) => {
            out.describe(&format!("tls record, {} bytes", data.len()));
            plain.take(data, out);
        }
        Some([KEY_UPDATE, .., HANDSHAKE]) => out.describe("tls key update"),
        Some([messages @ .., HANDSHAKE]) => out.describe(&format!("tls handshake, {} bytes", messages.len())),
        Some([_, alert, ALERT]) => out.describe(&format!("tls alert {}", septa_core::tls::Alert(*alert))),
        Some([_, CHANGE_CIPHER_SPEC]) => out.describe("tls change cipher spec"),
        Some(_) => return Err(Stop::Foreign),
        None => {
            out.describe(&format!("tls record, {} bytes, sealed by somebody else", body.len()));
            plain.give_up();
        }
    }
    Ok(rest)
}
