//! The static key and identity signature that a node presents in every handshake.

use alloc::vec::Vec;
use core::fmt;

use zeroize::ZeroizeOnDrop;

use super::{Error, KeyLog, PROTOCOL, keys::KeyPair, payload};
use crate::{Identity, PeerId, ProtocolId, PublicKey, Seed, SwarmKey, crypto::Provider, sync::Arc, tls};

/// Length of the message that an identity signs to claim a static key, in bytes.
pub const STATIC_KEY_SIGNING_LEN: usize = 56;

/// An X25519 key that lives as long as its [`Credentials`]. Generate one per process; never store it.
pub struct StaticKey {
    pair: KeyPair,
    provider: Arc<dyn Provider>,
}

impl StaticKey {
    /// Generates a key. The same seed gives the same key.
    pub fn generate(provider: Arc<dyn Provider>, seed: Seed) -> Self {
        Self { pair: KeyPair::generate(&*provider, seed), provider }
    }

    /// Returns the message for the identity to sign: `noise-libp2p-static-key:` and the public key.
    pub fn signing_input(&self) -> [u8; STATIC_KEY_SIGNING_LEN] {
        signing_input(self.pair.public())
    }

    #[cfg(test)]
    pub(super) fn from_secret_dangerous(provider: Arc<dyn Provider>, secret: [u8; 32]) -> Self {
        Self { pair: KeyPair::from_secret(&*provider, &secret), provider }
    }
}

/// A static key signed by a node's identity. Built once per node and shared by its connections.
///
/// Debug output shows the peer id and nothing else.
pub struct Credentials {
    static_key: StaticKey,
    public_key: PublicKey,
    peer_id: PeerId,
    signature: Vec<u8>,
    key_log: Option<Arc<dyn KeyLog>>,
    tls: Option<Arc<dyn tls::Handshaker>>,
    /// `None` for `/noise`.
    renamed_noise: Option<ProtocolId>,
    swarm_key: Option<SwarmKey>,
}

impl Credentials {
    /// Generates a static key from `seed` and signs it with `identity`.
    pub fn new(identity: &Identity, provider: Arc<dyn Provider>, seed: Seed) -> Self {
        Self::sign(StaticKey::generate(provider, seed), identity)
    }

    /// Creates credentials from an external signature, for example from a hardware key.
    ///
    /// The signature must cover [`StaticKey::signing_input`].
    ///
    /// # Errors
    /// [`Error::BadSignature`] if the signature does not verify with `public_key`. The static key is dropped.
    pub fn from_signature(static_key: StaticKey, public_key: PublicKey, signature: &[u8]) -> Result<Self, Error> {
        public_key.verify(&static_key.signing_input(), signature).map_err(|_| Error::BadSignature)?;
        Ok(Self::assemble(static_key, public_key, signature))
    }

    /// Passes the keys of every connection that uses these credentials to `log`.
    ///
    /// This is dangerous: the log is enough to decrypt all traffic of these connections, and the peer cannot tell that
    /// it exists. Use it only to debug a protocol on the wire. Without this call, no key leaves the library.
    ///
    /// The log holds only Noise keys. So that it covers every connection, it turns [TLS](Self::with_tls) off.
    #[must_use]
    pub fn dangerous_key_log(mut self, log: Arc<dyn KeyLog>) -> Self {
        self.key_log = Some(log);
        self
    }

    /// Lets connections speak TLS as well. `tls` must present the same identity as these credentials.
    ///
    /// Listeners then accept both protocols. Dialers follow
    /// [`Config::dial_security`](crate::connection::Config::dial_security).
    #[must_use]
    pub fn with_tls(mut self, tls: Arc<dyn tls::Handshaker>) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Negotiates Noise under this name; see [`HostBuilder::noise_protocol`](crate::host::HostBuilder::noise_protocol).
    #[must_use]
    pub fn with_noise_protocol(mut self, name: ProtocolId) -> Self {
        self.renamed_noise = (name != PROTOCOL).then_some(name);
        self
    }

    /// Puts connections into a private network; see [`HostBuilder::swarm_key`](crate::host::HostBuilder::swarm_key).
    #[must_use]
    pub fn with_swarm_key(mut self, key: SwarmKey) -> Self {
        self.swarm_key = Some(key);
        self
    }

    /// Takes the swarm key and the name of Noise from `other`.
    pub(crate) fn in_network_of(mut self, other: &Self) -> Self {
        self.renamed_noise.clone_from(&other.renamed_noise);
        self.swarm_key.clone_from(&other.swarm_key);
        self
    }

    /// Returns the name of Noise, unless it is `/noise`.
    #[doc(hidden)]
    pub fn renamed_noise(&self) -> Option<&ProtocolId> {
        self.renamed_noise.as_ref()
    }

    /// Returns the key of the private network.
    #[doc(hidden)]
    pub fn swarm_key(&self) -> Option<&SwarmKey> {
        self.swarm_key.as_ref()
    }

    /// Fails with the cause if QUIC would let in the nodes of other networks.
    #[doc(hidden)]
    pub fn check_quic(&self) -> Result<(), &'static str> {
        match (&self.swarm_key, &self.renamed_noise) {
            (Some(_), _) => Err("QUIC is off with a swarm key; use TCP or WebSocket"),
            (None, Some(_)) => Err("QUIC is off with another name for Noise; use TCP or WebSocket"),
            (None, None) => Ok(()),
        }
    }

    /// Returns the peer id that these credentials authenticate.
    pub fn peer_id(&self) -> PeerId {
        self.peer_id
    }

    /// Returns the identity's public key.
    pub fn public_key(&self) -> &PublicKey {
        &self.public_key
    }

    /// Returns the cryptography provider used for handshakes with these credentials.
    pub fn provider(&self) -> &Arc<dyn Provider> {
        &self.static_key.provider
    }

    pub(super) fn sign(static_key: StaticKey, identity: &Identity) -> Self {
        let signature = identity.signature(&*static_key.provider, &static_key.signing_input());
        Self::assemble(static_key, identity.public_key().clone(), &signature)
    }

    fn assemble(static_key: StaticKey, public_key: PublicKey, signature: &[u8]) -> Self {
        Self {
            static_key,
            peer_id: public_key.peer_id(),
            public_key,
            signature: signature.to_vec(),
            key_log: None,
            tls: None,
            renamed_noise: None,
            swarm_key: None,
        }
    }

    /// Returns what runs TLS handshakes, if connections offer TLS.
    pub(crate) fn tls(&self) -> Option<&dyn tls::Handshaker> {
        self.tls.as_deref().filter(|_| self.key_log.is_none() && self.renamed_noise.is_none())
    }

    pub(super) fn key_log(&self) -> Option<&dyn KeyLog> {
        self.key_log.as_deref()
    }

    pub(super) fn key_pair(&self) -> &KeyPair {
        &self.static_key.pair
    }

    /// Encodes the handshake payload without Septa's extension.
    #[cfg(test)]
    pub(super) fn payload<'m>(&self, muxers: impl IntoIterator<Item = &'m ProtocolId>) -> Vec<u8> {
        self.payload_with(muxers, false)
    }

    /// Encodes this end's handshake payload.
    pub(super) fn payload_with<'m>(&self, muxers: impl IntoIterator<Item = &'m ProtocolId>, is_septa: bool) -> Vec<u8> {
        payload::encode(&self.public_key.to_protobuf(), &self.signature, muxers, is_septa)
    }
}

// Their only secrets are the key pair and the swarm key.
impl ZeroizeOnDrop for StaticKey where KeyPair: ZeroizeOnDrop {}
impl ZeroizeOnDrop for Credentials
where
    StaticKey: ZeroizeOnDrop,
    SwarmKey: ZeroizeOnDrop,
{
}

impl fmt::Debug for StaticKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StaticKey(..)")
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credentials({})", self.peer_id)
    }
}

/// Returns the message that an identity signs to claim `static_key` (noise-libp2p, static key authentication).
pub(super) fn signing_input(static_key: &[u8; 32]) -> [u8; STATIC_KEY_SIGNING_LEN] {
    let mut input = [0; STATIC_KEY_SIGNING_LEN];
    for (to, from) in input.iter_mut().zip(SIGNING_PREFIX.iter().chain(static_key)) {
        *to = *from;
    }
    input
}

const SIGNING_PREFIX: &[u8; 24] = b"noise-libp2p-static-key:";
