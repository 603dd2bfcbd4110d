//! The nonces and keystreams of one connection.

use alloc::{boxed::Box, vec::Vec};

use salsa20::{
    XSalsa20,
    cipher::{KeyIvInit, StreamCipher},
};

use super::Error;
use crate::{
    Role, Seed,
    entry_point::EntryPoint,
    group::Key,
    multistream::{FirstBytes, Foreign},
};

const NONCE_LEN: usize = 24;
/// The first message of a peer without a key. It is shorter than a nonce, and a listener sends nothing more.
const CLEAR_HEADER: &[u8] = b"\x13/multistream/1.0.0\n";

/// Encrypts and decrypts in place, and buffers nothing but the peer's nonce.
///
/// A keystream has 2^70 bytes, so no connection reaches its end.
pub(crate) struct Cipher {
    role: Role,
    nonce: [u8; NONCE_LEN],
    /// Bytes at the front of the coming output that are sent as they are.
    clear_len: usize,
    sending: XSalsa20,
    peer_nonce: [u8; NONCE_LEN],
    /// Bytes received, including the nonce.
    received: usize,
    receiving: Receiving,
    /// The start of the plaintext, which shows whether the keys match.
    first: FirstBytes,
    encrypt: EntryPoint<fn(&mut Self, &mut [u8])>,
    decrypt: EntryPoint<Decrypt>,
}

type Decrypt = for<'d> fn(&mut Cipher, &'d mut [u8], &mut Vec<u8>) -> Result<&'d mut [u8], Error>;

enum Receiving {
    Nonce(Key),
    Data(XSalsa20),
}

impl Cipher {
    pub(super) fn start(key: &Key, role: Role, seed: &mut Seed, out: &mut Vec<u8>) -> Box<Self> {
        let mut nonce = [0; NONCE_LEN];
        let purpose = if role == Role::Dialer { "pnet dialer" } else { "pnet listener" };
        seed.child(purpose).public_stream().fill(&mut nonce);
        // A port that is shared with WebSockets must not take it for the start of HTTP or TLS.
        nonce[0] |= 0x80;

        if role == Role::Dialer {
            out.extend_from_slice(&nonce);
        }
        Box::new(Self {
            role,
            nonce,
            clear_len: NONCE_LEN,
            sending: keystream(key, &nonce),
            peer_nonce: [0; NONCE_LEN],
            received: 0,
            receiving: Receiving::Nonce(key.clone()),
            first: FirstBytes::default(),
            encrypt: EntryPoint(Self::encrypt_in_place),
            decrypt: EntryPoint(Self::decrypt_in_place),
        })
    }

    /// Encrypts the next output of the connection, which begins with the bytes that the cipher has queued.
    pub(crate) fn encrypt(&mut self, data: &mut [u8]) {
        (self.encrypt.0)(self, data);
    }

    /// Returns the plaintext in `data`. A listener appends its nonce to `out`, and its response to an error.
    pub(crate) fn decrypt<'d>(&mut self, data: &'d mut [u8], out: &mut Vec<u8>) -> Result<&'d mut [u8], Error> {
        (self.decrypt.0)(self, data, out)
    }

    /// Whether this is a dialer that has sent its nonce, and has received at most a nonce.
    pub(crate) fn awaits_response(&self) -> bool {
        self.role == Role::Dialer && self.clear_len == 0 && self.received <= NONCE_LEN
    }

    fn encrypt_in_place(&mut self, data: &mut [u8]) {
        self.sending.apply_keystream(data.get_mut(self.clear_len..).unwrap_or_default());
        self.clear_len = self.clear_len.saturating_sub(data.len());
    }

    fn decrypt_in_place<'d>(&mut self, data: &'d mut [u8], out: &mut Vec<u8>) -> Result<&'d mut [u8], Error> {
        // Every dialer speaks first. One without a key could close on an earlier nonce before it shows that it has none.
        if self.role == Role::Listener && self.received == 0 && !data.is_empty() {
            out.extend_from_slice(&self.nonce);
        }

        let data = self.take_nonce(data)?;
        if let Receiving::Data(keystream) = &mut self.receiving {
            keystream.apply_keystream(data);
        }
        self.first.take(data);
        if self.first.foreign().is_none() {
            return Ok(data);
        }

        // Bytes that the dialer cannot decrypt tell it the cause. An encrypted message would give a stranger keystream.
        if self.role == Role::Listener {
            out.extend_from_slice(&self.nonce);
            self.clear_len = self.clear_len.saturating_add(NONCE_LEN);
        }
        Err(self.cause_of_garbage())
    }

    /// Collects the peer's nonce from the front of `data`, and returns the rest.
    fn take_nonce<'d>(&mut self, data: &'d mut [u8]) -> Result<&'d mut [u8], Error> {
        let known = self.received;
        self.received = known.saturating_add(data.len());
        let Receiving::Nonce(key) = &self.receiving else { return Ok(data) };

        for (to, from) in self.peer_nonce.iter_mut().skip(known).zip(&*data) {
            *to = *from;
        }
        if self.peer_nonce.starts_with(CLEAR_HEADER) {
            return Err(Error::NoKey);
        }
        let Some(rest) = data.get_mut(NONCE_LEN.saturating_sub(known)..) else { return Ok(&mut []) };

        // A stranger could otherwise encrypt with the keystream that this end's predictable messages reveal.
        if self.peer_nonce == self.nonce {
            return Err(Error::RepeatedNonce);
        }
        self.receiving = Receiving::Data(keystream(key, &self.peer_nonce));
        Ok(rest)
    }

    /// A nonce can begin like any protocol, so it counts as evidence only after the decryption has failed.
    fn cause_of_garbage(&self) -> Error {
        let mut clear = FirstBytes::default();
        clear.take(&self.peer_nonce);
        match clear.foreign() {
            None | Some(Foreign::Unknown) => Error::WrongKey,
            Some(foreign) => Error::NotLibp2p(foreign),
        }
    }
}

fn keystream(key: &Key, nonce: &[u8; NONCE_LEN]) -> XSalsa20 {
    XSalsa20::new(key.as_bytes().into(), nonce.into())
}
