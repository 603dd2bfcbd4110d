//! The encryption of the handshake's records.

use rustls::{
    ConnectionTrafficSecrets, ContentType, Error, ProtocolVersion,
    crypto::cipher::{
        self, InboundOpaqueMessage, InboundPlainMessage, Iv, MessageDecrypter, MessageEncrypter, Nonce,
        OutboundOpaqueMessage, OutboundPlainMessage, PrefixedPayload, Tls13AeadAlgorithm, UnsupportedOperationError,
        make_tls13_aad,
    },
};
use septa_core::crypto::{AeadKey, TAG_LEN};

use super::lent::Lent;

pub(crate) enum Aead {
    Aes128Gcm,
    ChaCha20Poly1305,
}

impl Aead {
    pub(super) fn keyed(&self, key: &[u8], iv: Iv) -> Box<Keyed> {
        let key = Lent::with(|lent| match self {
            Self::Aes128Gcm => key.try_into().ok().map(|key| lent.provider.aes_128_gcm(key)),
            Self::ChaCha20Poly1305 => key.try_into().ok().map(|key| lent.provider.chacha20_poly1305(key)),
        });
        Box::new(Keyed { key: key.flatten(), iv })
    }
}

impl Tls13AeadAlgorithm for Aead {
    fn encrypter(&self, key: cipher::AeadKey, iv: Iv) -> Box<dyn MessageEncrypter> {
        self.keyed(key.as_ref(), iv)
    }

    fn decrypter(&self, key: cipher::AeadKey, iv: Iv) -> Box<dyn MessageDecrypter> {
        self.keyed(key.as_ref(), iv)
    }

    fn key_len(&self) -> usize {
        match self {
            Self::Aes128Gcm => 16,
            Self::ChaCha20Poly1305 => 32,
        }
    }

    fn extract_keys(&self, _: cipher::AeadKey, _: Iv) -> Result<ConnectionTrafficSecrets, UnsupportedOperationError> {
        Err(UnsupportedOperationError)
    }
}

pub(super) struct Keyed {
    /// `None` if no provider was lent. Every record then fails.
    pub(super) key: Option<Box<dyn AeadKey>>,
    pub(super) iv: Iv,
}

impl MessageEncrypter for Keyed {
    fn encrypt(&mut self, message: OutboundPlainMessage<'_>, sequence: u64) -> Result<OutboundOpaqueMessage, Error> {
        let key = self.key.as_ref().ok_or(Error::EncryptError)?;
        let len = self.encrypted_payload_len(message.payload.len());
        let mut payload = PrefixedPayload::with_capacity(len);
        payload.extend_from_chunks(&message.payload);
        payload.extend_from_slice(&[message.typ.into()]);
        let tag = key.seal_in_place(&Nonce::new(&self.iv, sequence).0, &make_tls13_aad(len), payload.as_mut());
        payload.extend_from_slice(&tag);
        Ok(OutboundOpaqueMessage::new(ContentType::ApplicationData, ProtocolVersion::TLSv1_2, payload))
    }

    fn encrypted_payload_len(&self, len: usize) -> usize {
        len + size_of::<u8>() + TAG_LEN
    }
}

impl MessageDecrypter for Keyed {
    fn decrypt<'a>(
        &mut self,
        mut message: InboundOpaqueMessage<'a>,
        sequence: u64,
    ) -> Result<InboundPlainMessage<'a>, Error> {
        let key = self.key.as_ref().ok_or(Error::DecryptError)?;
        let header = make_tls13_aad(message.payload.len());
        let (data, tag) = message.payload.split_last_chunk_mut().ok_or(Error::DecryptError)?;
        key.open_in_place(&Nonce::new(&self.iv, sequence).0, &header, data, tag).map_err(|_| Error::DecryptError)?;
        let len = data.len();
        message.payload.truncate(len);
        message.into_tls13_unpadded_message()
    }
}
