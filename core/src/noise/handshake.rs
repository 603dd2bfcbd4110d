//! The libp2p layer of the handshake: framing, identities and early muxer negotiation.

use alloc::{boxed::Box, vec::Vec};
use core::mem;

use zeroize::ZeroizeOnDrop;

use super::{
    Credentials, Error, Opener, RECORD_HEADER_LEN, Sealer, TransportKeys,
    cipher_state::CipherState,
    credentials::signing_input,
    keys::KeyPair,
    payload::{MAX_MUXERS_SENT, MAX_PAYLOAD_LEN, MuxerList, Payload},
    record::body_len_bytes,
    xx::{self, InitiatorStart, InitiatorVerifying, InitiatorWaiting, Remote, ResponderStart, ResponderWaiting},
};
use crate::{ExpectedPeer, PeerId, ProtocolId, PublicKey, Seed, sync::Arc};

/// Room for any message of a peer with an Ed25519 identity, in bytes. Saves growing a buffer field by field.
const USUAL_MESSAGE_LEN: usize = 256;

/// One end of a handshake in progress.
///
/// Pass received bytes to [`handle_recv`](Self::handle_recv) and send the output of
/// [`poll_transmit`](Self::poll_transmit). Call [`finish`](Self::finish) once [`is_finished`](Self::is_finished)
/// returns true. There is no built-in timeout: drop a handshake that takes too long, which also wipes its secrets.
///
/// | role | state | input | result |
/// |---|---|---|---|
/// | initiator | message 1 queued | valid message 2 from the expected peer | message 3 queued, finished |
/// | responder | nothing to send | message 1 | message 2 queued |
/// | responder | message 2 sent | valid message 3 from the expected peer | finished |
/// | either | any | anything else | failed permanently |
#[derive(Debug)]
pub struct Handshake {
    credentials: Arc<Credentials>,
    expected: ExpectedPeer,
    muxers: Vec<ProtocolId>,
    /// Whether to announce Septa's extensions to the peer.
    is_septa: bool,
    window: Option<usize>,
    state: State,
    /// The partly received message, including its length prefix.
    incoming: Vec<u8>,
    outgoing: Vec<u8>,
    /// Number of bytes of `outgoing` already passed to the caller.
    transmitted: usize,
}

/// The result of a successful handshake.
#[derive(Debug)]
#[non_exhaustive]
pub struct Finished {
    /// The authenticated peer.
    pub peer: PeerId,
    /// The peer's identity key.
    pub public_key: PublicKey,
    /// The channel binding: equal at both ends and unique to this handshake.
    pub handshake_hash: [u8; 32],
    /// The muxer agreed during the handshake, which both ends use immediately. If `None`, negotiate one with
    /// multistream-select.
    pub muxer: Option<ProtocolId>,
    /// Whether the peer has announced Septa's extensions.
    pub is_septa: bool,
    /// Encrypts outgoing records.
    pub sealer: Sealer,
    /// Decrypts incoming records.
    pub opener: Opener,
    /// Whether the peer has this end's identity but another static key, and is therefore another node.
    pub(crate) is_twin: bool,
    /// The short records and windows that the peer has asked for, in bytes.
    pub(crate) window: Option<u64>,
}

#[derive(Debug)]
enum State {
    /// The initiator, which has written message 1.
    AwaitMessage2(InitiatorWaiting),
    AwaitMessage1(ResponderStart),
    /// The responder, which has written message 2.
    AwaitMessage3(ResponderWaiting),
    Finished(Box<Finished>),
    Failed(Error),
}

/// A peer whose signature, identity and muxers were checked.
struct Verified {
    peer: PeerId,
    public_key: PublicKey,
    muxer: Option<ProtocolId>,
    is_septa: bool,
    is_twin: bool,
    window: Option<u64>,
}

impl Handshake {
    /// Starts a handshake as the dialer. Message 1 is ready to send.
    ///
    /// The first [`MAX_MUXERS_SENT`] of `muxers` are offered for early negotiation, in order. If either end offers
    /// none, multistream-select must run afterwards. Offer only one: js-libp2p picks by the responder's order, while
    /// all other implementations pick by the initiator's.
    pub fn initiator(credentials: Arc<Credentials>, expected: ExpectedPeer, muxers: &[ProtocolId], seed: Seed) -> Self {
        let ephemeral = KeyPair::generate(&**credentials.provider(), seed);
        Self::initiator_with(credentials, expected, muxers, ephemeral)
    }

    /// Starts a handshake as the listener. See [`initiator`](Self::initiator) for `muxers`.
    pub fn responder(credentials: Arc<Credentials>, expected: ExpectedPeer, muxers: &[ProtocolId], seed: Seed) -> Self {
        let ephemeral = KeyPair::generate(&**credentials.provider(), seed);
        Self::responder_with(credentials, expected, muxers, ephemeral)
    }

    /// Announces that this end has Septa's extensions. Other implementations ignore that.
    #[must_use]
    pub fn as_septa(mut self) -> Self {
        self.is_septa = true;
        self
    }

    /// Asks the peer for records and Yamux windows of at most `window` bytes. Other implementations ignore it.
    pub(crate) fn asking_for_window(self, window: Option<usize>) -> Self {
        Self { window, ..self }
    }

    /// Processes received bytes, which can be split anywhere, and returns the number consumed.
    ///
    /// Bytes after the last handshake message are not consumed; they belong to the [`Opener`]. Buffers at most one
    /// message ([`MAX_PAYLOAD_LEN`] plus 100 bytes), and only as its bytes arrive.
    ///
    /// # Errors
    /// The peer violated the protocol or is not the expected one. The handshake has failed: pending output is dropped,
    /// secrets are wiped, and every later call returns the same error.
    pub fn handle_recv(&mut self, data: &[u8]) -> Result<usize, Error> {
        if let State::Failed(error) = &self.state {
            return Err(error.clone());
        }
        let received = self.receive(data);
        if let Err(error) = &received {
            self.fail(error.clone());
        }
        received
    }

    /// Writes as much pending output as fits into `out` and returns its length.
    #[must_use]
    pub fn poll_transmit(&mut self, out: &mut [u8]) -> usize {
        let waiting = self.outgoing.get(self.transmitted..).unwrap_or_default();
        let len = waiting.len().min(out.len());
        for (to, from) in out.iter_mut().zip(waiting) {
            *to = *from;
        }
        self.transmitted = self.transmitted.saturating_add(len);
        if !self.wants_transmit() {
            self.outgoing = Vec::new();
            self.transmitted = 0;
        }
        len
    }

    /// Whether [`poll_transmit`](Self::poll_transmit) would write something.
    pub fn wants_transmit(&self) -> bool {
        self.transmitted < self.outgoing.len()
    }

    /// Whether [`finish`](Self::finish) would succeed: all messages are received and all output is polled.
    pub fn is_finished(&self) -> bool {
        matches!(self.state, State::Finished(_)) && !self.wants_transmit()
    }

    /// Returns the result, or the handshake itself if it is not [finished](Self::is_finished).
    #[expect(clippy::result_large_err, reason = "the error is the caller's own value, handed back")]
    pub fn finish(self) -> Result<Finished, Self> {
        if self.wants_transmit() {
            return Err(self);
        }
        match self.state {
            State::Finished(finished) => Ok(*finished),
            state => Err(Self { state, ..self }),
        }
    }

    #[cfg(test)]
    pub(super) fn buffer_capacity(&self) -> usize {
        self.incoming.capacity()
    }

    pub(super) fn initiator_with(
        credentials: Arc<Credentials>,
        expected: ExpectedPeer,
        muxers: &[ProtocolId],
        ephemeral: KeyPair,
    ) -> Self {
        let start = InitiatorStart::new(credentials.provider().clone(), &[], ephemeral);
        let mut outgoing = Vec::new();
        let state = match write_framed(&mut outgoing, |out| start.write_message_1(&[], out)) {
            Ok(waiting) => State::AwaitMessage2(waiting),
            Err(error) => State::Failed(error),
        };
        Self::with_state(credentials, expected, muxers, state, outgoing)
    }

    pub(super) fn responder_with(
        credentials: Arc<Credentials>,
        expected: ExpectedPeer,
        muxers: &[ProtocolId],
        ephemeral: KeyPair,
    ) -> Self {
        let state = State::AwaitMessage1(ResponderStart::new(credentials.provider().clone(), &[], ephemeral));
        Self::with_state(credentials, expected, muxers, state, Vec::new())
    }

    fn with_state(
        credentials: Arc<Credentials>,
        expected: ExpectedPeer,
        muxers: &[ProtocolId],
        state: State,
        outgoing: Vec<u8>,
    ) -> Self {
        let muxers = muxers.iter().take(MAX_MUXERS_SENT).cloned().collect();
        Self {
            credentials,
            expected,
            muxers,
            is_septa: false,
            window: None,
            state,
            incoming: Vec::new(),
            outgoing,
            transmitted: 0,
        }
    }

    fn receive(&mut self, data: &[u8]) -> Result<usize, Error> {
        let mut rest = data;
        while !matches!(self.state, State::Finished(_)) && !rest.is_empty() {
            if self.incoming.is_empty() {
                self.incoming.reserve_exact(rest.len().min(USUAL_MESSAGE_LEN));
            }
            rest = self.buffer(rest, RECORD_HEADER_LEN);
            let Some(header) = self.incoming.first_chunk() else { break };
            let body_len = u16::from_be_bytes(*header).into();
            self.check_len(body_len)?;
            rest = self.buffer(rest, RECORD_HEADER_LEN.saturating_add(body_len));
            if self.incoming.len() < RECORD_HEADER_LEN.saturating_add(body_len) {
                break;
            }
            let mut incoming = mem::take(&mut self.incoming);
            let message = incoming.get_mut(RECORD_HEADER_LEN..).unwrap_or_default();
            self.advance(message)?;
        }
        Ok(data.len().saturating_sub(rest.len()))
    }

    /// Moves bytes from `data` to `incoming` until it holds `target`, and returns the rest.
    fn buffer<'d>(&mut self, data: &'d [u8], target: usize) -> &'d [u8] {
        let missing = target.saturating_sub(self.incoming.len());
        let (taken, rest) = data.split_at_checked(missing).unwrap_or((data, &[]));
        self.incoming.extend_from_slice(taken);
        rest
    }

    /// Refuses a message by its length, before any of it is stored.
    fn check_len(&self, body_len: usize) -> Result<(), Error> {
        let (overhead, max_payload, too_long) = match &self.state {
            State::AwaitMessage1(_) => (xx::MESSAGE_1_OVERHEAD, 0, Error::UnexpectedPayload),
            State::AwaitMessage2(_) => (xx::MESSAGE_2_OVERHEAD, MAX_PAYLOAD_LEN, Error::PayloadTooLarge),
            State::AwaitMessage3(_) => (xx::MESSAGE_3_OVERHEAD, MAX_PAYLOAD_LEN, Error::PayloadTooLarge),
            State::Finished(_) => return Ok(()),
            State::Failed(error) => return Err(error.clone()),
        };
        match body_len.checked_sub(overhead) {
            None => Err(Error::MessageTooShort),
            Some(payload) if payload > max_payload => Err(too_long),
            Some(_) => Ok(()),
        }
    }

    /// Processes one message. Apart from [`fail`](Self::fail), only this function changes the state.
    fn advance(&mut self, message: &mut [u8]) -> Result<(), Error> {
        // A placeholder while the step runs. On failure, the caller replaces it with the real error.
        let state = mem::replace(&mut self.state, State::Failed(Error::Decrypt));
        self.state = match state {
            State::AwaitMessage1(start) => self.answer(start, message)?,
            State::AwaitMessage2(waiting) => {
                let (verifying, remote) = waiting.read_message_2(message)?;
                let peer = self.verify(&remote, |list, ours| list.choose_as_initiator(ours))?;
                self.write_message_3(verifying, peer)?
            }
            State::AwaitMessage3(waiting) => {
                let (keys, remote) = waiting.read_message_3(message)?;
                let peer = self.verify(&remote, |list, ours| list.choose_as_responder(ours))?;
                let [from_initiator, from_responder] = self.ciphers(&keys);
                peer.finished(keys.handshake_hash, Sealer::new(from_responder), Opener::new(from_initiator))
            }
            state @ (State::Finished(_) | State::Failed(_)) => state,
        };
        Ok(())
    }

    /// Reads message 1 and writes message 2.
    fn answer(&mut self, start: ResponderStart, message: &mut [u8]) -> Result<State, Error> {
        let (answering, payload) = start.read_message_1(message)?;
        if !payload.is_empty() {
            return Err(Error::UnexpectedPayload);
        }
        let ours = self.own_payload(&self.muxers);
        let static_key = self.credentials.key_pair();
        write_framed(&mut self.outgoing, |out| answering.write_message_2(static_key, &ours, out))
            .map(State::AwaitMessage3)
    }

    /// Writes message 3 after the responder has been verified.
    ///
    /// The message reveals this node's identity, which an impostor must not learn.
    fn write_message_3(&mut self, verifying: InitiatorVerifying, peer: Verified) -> Result<State, Error> {
        // List only the agreed muxer, so that the responder cannot pick a different one.
        let ours = self.own_payload(peer.muxer.as_ref().map_or(&self.muxers, core::slice::from_ref));
        let static_key = self.credentials.key_pair();
        let keys = write_framed(&mut self.outgoing, |out| verifying.write_message_3(static_key, &ours, out))?;
        let [from_initiator, from_responder] = self.ciphers(&keys);
        Ok(peer.finished(keys.handshake_hash, Sealer::new(from_initiator), Opener::new(from_responder)))
    }

    fn own_payload(&self, muxers: &[ProtocolId]) -> Vec<u8> {
        let mut payload = self.credentials.payload_with(muxers, self.is_septa);
        if let Some(window) = self.window {
            super::payload::append_window(&mut payload, window);
        }
        payload
    }

    /// Creates the initiator's and the responder's cipher, and passes the keys to the key log if there is one.
    fn ciphers(&self, keys: &TransportKeys) -> [CipherState; 2] {
        if let Some(log) = self.credentials.key_log() {
            log.log(keys);
        }
        [&keys.initiator_to_responder, &keys.responder_to_initiator]
            .map(|key| CipherState::new(self.credentials.provider().clone(), key))
    }

    /// Authenticates the sender of `remote`. Its extensions are used only after the signature is verified.
    fn verify(
        &self,
        remote: &Remote<'_>,
        choose: impl FnOnce(&MuxerList<'_>, &[ProtocolId]) -> Result<Option<ProtocolId>, Error>,
    ) -> Result<Verified, Error> {
        let payload = Payload::decode(remote.payload)?;
        let public_key = PublicKey::from_protobuf(payload.identity_key).map_err(Error::IdentityKey)?;
        public_key.verify(&signing_input(&remote.static_key), payload.signature).map_err(|_| Error::BadSignature)?;
        let peer = public_key.peer_id();
        match self.expected {
            ExpectedPeer::Exactly(expected) if expected != peer => {
                return Err(Error::WrongPeer { expected, found: peer });
            }
            ExpectedPeer::Exactly(_) | ExpectedPeer::Any => {}
        }
        let muxer = choose(&payload.muxers, &self.muxers)?;
        let is_twin = peer == self.credentials.peer_id() && remote.static_key != *self.credentials.key_pair().public();
        let window = payload.muxers.window;
        Ok(Verified { peer, public_key, muxer, is_septa: payload.muxers.is_septa, is_twin, window })
    }

    fn fail(&mut self, error: Error) {
        self.state = State::Failed(error);
        self.incoming = Vec::new();
        self.outgoing = Vec::new();
        self.transmitted = 0;
    }
}

impl Verified {
    fn finished(self, handshake_hash: [u8; 32], sealer: Sealer, opener: Opener) -> State {
        let Self { peer, public_key, muxer, is_septa, is_twin, window } = self;
        let finished = Finished { peer, public_key, handshake_hash, muxer, is_septa, sealer, opener, is_twin, window };
        State::Finished(Box::new(finished))
    }
}

// All secrets of a handshake are in its state or in the shared credentials.
impl ZeroizeOnDrop for Handshake
where
    Credentials: ZeroizeOnDrop,
    InitiatorWaiting: ZeroizeOnDrop,
    ResponderStart: ZeroizeOnDrop,
    ResponderWaiting: ZeroizeOnDrop,
    Finished: ZeroizeOnDrop,
{
}
impl ZeroizeOnDrop for Finished
where
    Sealer: ZeroizeOnDrop,
    Opener: ZeroizeOnDrop,
{
}

/// Appends one length-prefixed message to `out`.
pub(super) fn write_framed<T>(
    out: &mut Vec<u8>,
    write: impl FnOnce(&mut Vec<u8>) -> Result<T, Error>,
) -> Result<T, Error> {
    let start = out.len();
    out.reserve(USUAL_MESSAGE_LEN);
    out.extend_from_slice(&[0; RECORD_HEADER_LEN]);
    let written = write(out)?;
    if let Some((header, body)) = out.get_mut(start..).and_then(|message| message.split_first_chunk_mut()) {
        *header = body_len_bytes(body.len());
    }
    Ok(written)
}
