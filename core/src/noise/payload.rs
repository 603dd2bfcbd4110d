//! The handshake payload of messages 2 and 3 (noise-libp2p, the libp2p handshake payload).

use alloc::vec::Vec;

use super::Error;
use crate::{
    ProtocolId,
    protobuf::{Reader, Value, Writer},
};

/// Largest handshake payload accepted, in bytes.
///
/// Stops an attacker from making each half-open handshake hold 64 KiB. An RSA-4096 identity needs 1.1 KiB.
pub const MAX_PAYLOAD_LEN: usize = 16 * 1024;

/// Maximum number of muxers that this end offers. A longer list is truncated.
pub const MAX_MUXERS_SENT: usize = 32;

/// Maximum number of muxers that a peer can offer.
///
/// go-libp2p treats a longer list as empty, so implementations would disagree on the next protocol and no
/// interpretation is safe. Each entry also costs a comparison.
pub const MAX_MUXERS_RECEIVED: usize = 100;

/// A decoded payload that has not been verified yet.
#[derive(Debug)]
pub(super) struct Payload<'a> {
    pub(super) identity_key: &'a [u8],
    pub(super) signature: &'a [u8],
    pub(super) muxers: MuxerList<'a>,
}

/// The muxers a peer offers, in its order of preference.
#[derive(Default, Debug)]
pub(super) struct MuxerList<'a> {
    names: Vec<&'a [u8]>,
    too_long: bool,
    /// See [`SEPTA`].
    pub(super) is_septa: bool,
    /// See [`WINDOW`].
    pub(super) window: Option<u64>,
}

impl<'a> Payload<'a> {
    /// Skips unknown fields, including the obsolete field 3. The last occurrence of a field wins (proto3).
    pub(super) fn decode(message: &'a [u8]) -> Result<Self, Error> {
        let mut identity_key = None;
        let mut signature = None;
        let mut muxers = MuxerList::default();

        for field in Reader::new(message) {
            match field.map_err(Error::MalformedPayload)? {
                (IDENTITY_KEY, value) => identity_key = Some(value.bytes().map_err(Error::MalformedPayload)?),
                (IDENTITY_SIG, value) => signature = Some(value.bytes().map_err(Error::MalformedPayload)?),
                // Repeated sub-messages merge, so their lists are concatenated.
                (EXTENSIONS, value) => muxers.read_extensions(value.bytes().map_err(Error::MalformedPayload)?)?,
                _ => {}
            }
        }

        Ok(Self {
            identity_key: identity_key.ok_or(Error::MissingIdentityKey)?,
            signature: signature.ok_or(Error::MissingSignature)?,
            muxers,
        })
    }
}

impl<'a> MuxerList<'a> {
    fn read_extensions(&mut self, extensions: &'a [u8]) -> Result<(), Error> {
        for field in Reader::new(extensions) {
            match field.map_err(Error::MalformedPayload)? {
                (STREAM_MUXERS, value) => {
                    let name = value.bytes().map_err(Error::MalformedPayload)?;
                    if self.names.len() < MAX_MUXERS_RECEIVED {
                        self.names.push(name);
                    } else {
                        self.too_long = true;
                    }
                }
                (SEPTA, Value::Varint(SEPTA_VERSION..)) => self.is_septa = true,
                (WINDOW, Value::Varint(window)) => self.window = Some(window),
                _ => {}
            }
        }
        Ok(())
    }

    /// The muxer agreed on if `ours` is the initiator's list and this the responder's; see [`choose`].
    pub(super) fn choose_as_initiator(&self, ours: &[ProtocolId]) -> Result<Option<ProtocolId>, Error> {
        self.choose(ours, || ours.iter().find(|muxer| self.names.contains(&muxer.as_str().as_bytes())))
    }

    /// The muxer agreed on if `ours` is the responder's list and this the initiator's.
    pub(super) fn choose_as_responder(&self, ours: &[ProtocolId]) -> Result<Option<ProtocolId>, Error> {
        self.choose(ours, || {
            self.names.iter().find_map(|name| ours.iter().find(|muxer| muxer.as_str().as_bytes() == *name))
        })
    }

    /// Early muxer negotiation: the first entry of the initiator's list that the responder's contains.
    ///
    /// `None` if either end offers nothing: then multistream-select runs over the secure channel.
    /// Both ends see both lists, so both come to the same conclusion.
    fn choose<'m>(
        &self,
        ours: &[ProtocolId],
        first_in_common: impl FnOnce() -> Option<&'m ProtocolId>,
    ) -> Result<Option<ProtocolId>, Error> {
        if ours.is_empty() || self.names.is_empty() {
            return Ok(None);
        }
        if self.too_long {
            return Err(Error::TooManyMuxers);
        }
        first_in_common().cloned().map(Some).ok_or(Error::NoMuxerInCommon)
    }
}

/// Encodes this end's handshake payload.
pub(super) fn encode<'m>(
    identity_key: &[u8],
    signature: &[u8],
    muxers: impl IntoIterator<Item = &'m ProtocolId>,
    is_septa: bool,
) -> Vec<u8> {
    let mut extensions = Vec::with_capacity(USUAL_EXTENSIONS_LEN);
    for muxer in muxers {
        Writer::new(&mut extensions).string(STREAM_MUXERS, muxer.as_str());
    }
    if is_septa {
        Writer::new(&mut extensions).uint64(SEPTA, SEPTA_VERSION);
    }
    let fields = [identity_key.len(), signature.len(), extensions.len()];
    let mut out = Vec::with_capacity(fields.into_iter().fold(FIELD_HEADERS_LEN, usize::saturating_add));
    Writer::new(&mut out).bytes(IDENTITY_KEY, identity_key).bytes(IDENTITY_SIG, signature);
    if !extensions.is_empty() {
        Writer::new(&mut out).bytes(EXTENSIONS, &extensions);
    }
    out
}

/// Appends the extension [`WINDOW`] to an encoded payload. Repeated sub-messages merge.
pub(super) fn append_window(payload: &mut Vec<u8>, window: usize) {
    let mut extensions = Vec::new();
    Writer::new(&mut extensions).uint64(WINDOW, window as u64);
    Writer::new(payload).bytes(EXTENSIONS, &extensions);
}

/// Room for Yamux and [`EARLY_END`], in bytes.
const USUAL_EXTENSIONS_LEN: usize = 24;
/// Room for the tags and lengths of the three fields, in bytes.
const FIELD_HEADERS_LEN: usize = 9;

// Fields of `NoiseHandshakePayload`.
const IDENTITY_KEY: u32 = 1;
const IDENTITY_SIG: u32 = 2;
const EXTENSIONS: u32 = 4;
// Fields of `NoiseExtensions`. Field 1 holds the WebTransport certificate hashes.
const STREAM_MUXERS: u32 = 2;
/// The sender is Septa. It understands receipts, and can handle a stream that ends before its protocol is agreed.
/// js-libp2p handlers hang in that case, so without this field a dialer waits for the answer, which costs a round trip
/// per short request. Field numbers above 1024 are free for such use (noise-libp2p, noise extensions).
const SEPTA: u32 = 1057;
/// The value of [`SEPTA`]. A peer with a lower value counts as another implementation.
const SEPTA_VERSION: u64 = 2;
/// A Septa extension: the sender has little memory. It asks for no more than this many bytes of plaintext in a record,
/// and that each Yamux stream to it starts with this much credit. It still accepts a peer that ignores this.
const WINDOW: u32 = 1058;
