//! The protection of QUIC's packets and their headers (RFC 9001, section 5).

use aes::cipher::{BlockCipherEncrypt, KeyInit};
use chacha20::cipher::{KeyIvInit, StreamCipher, StreamCipherSeek};
use rustls::{
    Error,
    crypto::cipher::{AeadKey, Iv, Nonce, Tls13AeadAlgorithm},
    quic::{Algorithm, HeaderProtectionKey, PacketKey, Tag},
};
use septa_core::crypto::TAG_LEN;
use zeroize::Zeroizing;

use super::aead::{Aead, Keyed};

const SAMPLE_LEN: usize = 16;

impl Algorithm for Aead {
    fn packet_key(&self, key: AeadKey, iv: Iv) -> Box<dyn PacketKey> {
        self.keyed(key.as_ref(), iv)
    }

    fn header_protection_key(&self, key: AeadKey) -> Box<dyn HeaderProtectionKey> {
        Box::new(match self {
            Self::Aes128Gcm => {
                aes::Aes128Enc::new_from_slice(key.as_ref()).map_or(Mask::None, |key| Mask::Aes(key.into()))
            }
            Self::ChaCha20Poly1305 => {
                key.as_ref().try_into().map_or(Mask::None, |key| Mask::ChaCha(Zeroizing::new(key)))
            }
        })
    }

    fn aead_key_len(&self) -> usize {
        self.key_len()
    }
}

impl PacketKey for Keyed {
    fn encrypt_in_place(&self, number: u64, header: &[u8], payload: &mut [u8]) -> Result<Tag, Error> {
        let key = self.key.as_ref().ok_or(Error::EncryptError)?;
        Ok(key.seal_in_place(&Nonce::new(&self.iv, number).0, header, payload).as_slice().into())
    }

    fn decrypt_in_place<'a>(&self, number: u64, header: &[u8], payload: &'a mut [u8]) -> Result<&'a [u8], Error> {
        let (key, (data, tag)) = self.key.as_ref().zip(payload.split_last_chunk_mut()).ok_or(Error::DecryptError)?;
        key.open_in_place(&Nonce::new(&self.iv, number).0, header, data, tag).map_err(|_| Error::DecryptError)?;
        Ok(data)
    }

    fn tag_len(&self) -> usize {
        TAG_LEN
    }

    // Of each limit in RFC 9001, section 6.6, the lower of the two ciphers.
    fn confidentiality_limit(&self) -> u64 {
        1 << 23
    }

    fn integrity_limit(&self) -> u64 {
        1 << 36
    }
}

/// A Septa provider has no bare ciphers, so these are RustCrypto's.
enum Mask {
    Aes(Box<aes::Aes128Enc>),
    ChaCha(Zeroizing<[u8; 32]>),
    /// The key had a wrong length. Every packet then fails.
    None,
}

impl Mask {
    fn of(&self, sample: &[u8]) -> Option<[u8; SAMPLE_LEN]> {
        let sample: [u8; SAMPLE_LEN] = sample.try_into().ok()?;
        match self {
            Self::Aes(key) => {
                let mut block = sample.into();
                key.encrypt_block(&mut block);
                Some(block.into())
            }
            Self::ChaCha(key) => {
                let ((counter, nonce), mut mask) = (sample.split_first_chunk()?, [0; SAMPLE_LEN]);
                let mut cipher = chacha20::ChaCha20::new_from_slices(&**key, nonce).ok()?;
                // The peer chooses the counter, and the last block is out of the library's reach.
                cipher.try_seek(u64::from(u32::from_le_bytes(*counter)) * 64).ok()?;
                cipher.try_apply_keystream(&mut mask).ok().map(|()| mask)
            }
            Self::None => None,
        }
    }

    /// Masks or unmasks the low bits of the first byte, and the packet number, whose length they tell.
    fn apply(&self, sample: &[u8], first: &mut u8, number: &mut [u8], is_masked: bool) -> Option<()> {
        let [of_first, of_number @ ..] = self.of(sample)?;
        let is_long = *first & 0x80 != 0;
        let changed = *first ^ (of_first & if is_long { 0x0f } else { 0x1f });
        let len = usize::from(if is_masked { changed } else { *first } & 3) + 1;
        *first = changed;
        number.iter_mut().zip(of_number).take(len).for_each(|(byte, mask)| *byte ^= mask);
        Some(())
    }
}

impl HeaderProtectionKey for Mask {
    fn encrypt_in_place(&self, sample: &[u8], first: &mut u8, number: &mut [u8]) -> Result<(), Error> {
        self.apply(sample, first, number, false).ok_or(Error::EncryptError)
    }

    fn decrypt_in_place(&self, sample: &[u8], first: &mut u8, number: &mut [u8]) -> Result<(), Error> {
        self.apply(sample, first, number, true).ok_or(Error::DecryptError)
    }

    fn sample_len(&self) -> usize {
        SAMPLE_LEN
    }
}
