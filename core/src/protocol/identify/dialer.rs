use alloc::vec::Vec;
use core::mem;

use super::message::Dropped;
use super::{Error, Info, MAX_MESSAGE_LEN, MAX_MESSAGES, TIMEOUT};
use crate::{Instant, Multiaddr, PeerId, PublicKey, SignedPeerRecord, peer_record, varint};

/// The end that opens an identify stream and reads the peer's information.
///
/// It sends nothing, so finish the sending half as soon as the protocol is agreed. The result is returned once, at the
/// end of the stream or after the tenth message. Some peers leave the stream open, so it is also returned at the
/// deadline if at least one message is complete.
#[derive(Debug)]
pub struct Dialer {
    state: State,
    authenticated: PublicKey,
    deadline: Instant,
    /// The partly received message, including its length prefix.
    partial: Vec<u8>,
    messages: usize,
    info: Info,
    dropped: Dropped,
}

/// The information that a peer sent, with the results of verifying it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Received {
    /// The peer's claims. `public_key` is either the authenticated key or `None`, and `signed_peer_record` is always
    /// `None`. Addresses that name another peer are dropped.
    pub info: Info,
    /// Whether the claimed key matches the one that the connection authenticated.
    pub claimed_key: ClaimedKey,
    /// The peer's signed addresses, if it sent any.
    pub peer_record: ClaimedRecord,
    /// Number of entries dropped because they cannot be decoded, exceed a limit or name another peer.
    pub dropped: usize,
}

/// The result of comparing the message's public key with the authenticated one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClaimedKey {
    /// The message has no key.
    Absent,
    /// The keys match.
    Same,
    /// The keys differ, and the claimed one was ignored. The peer is hostile or faulty, so distrust its other claims.
    Different,
    /// The key is malformed or of an unsupported type, and was ignored.
    Unusable,
}

/// The result of checking the message's signed peer record against the authenticated key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ClaimedRecord {
    /// The message has no record.
    Absent,
    /// The record describes the authenticated peer and is signed by it.
    Valid(SignedPeerRecord),
    /// The record is valid but belongs to another peer. It was ignored, because identify cannot tell whether the sender
    /// is entitled to forward it.
    OtherPeer(PeerId),
    /// The record is malformed or has a bad signature, and was ignored. The peer is hostile or faulty.
    Unusable(peer_record::Error),
}

impl Received {
    /// Returns the peer's signed addresses if it sent a valid record, or else its unsigned ones.
    pub fn addrs(&self) -> &[Multiaddr] {
        self.peer_record.valid().map_or(&self.info.listen_addrs, SignedPeerRecord::addrs)
    }
}

impl ClaimedRecord {
    /// Returns the record if it is valid and belongs to the peer.
    pub fn valid(&self) -> Option<&SignedPeerRecord> {
        match self {
            Self::Valid(record) => Some(record),
            _ => None,
        }
    }

    fn check(envelope: Option<&[u8]>, authenticated: &PublicKey) -> Self {
        match envelope.map(SignedPeerRecord::open) {
            None => Self::Absent,
            Some(Ok(record)) if record.public_key() == authenticated => Self::Valid(record),
            Some(Ok(record)) => Self::OtherPeer(record.peer_id()),
            Some(Err(error)) => Self::Unusable(error),
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum State {
    Reading,
    Done,
    Failed(Error),
}

impl Dialer {
    /// Creates a dialer for a new stream to the peer with the key `authenticated`. The timeout starts at `now`.
    pub fn new(authenticated: PublicKey, now: Instant) -> Self {
        Self {
            state: State::Reading,
            authenticated,
            deadline: now.saturating_add(TIMEOUT),
            partial: Vec::new(),
            messages: 0,
            info: Info::default(),
            dropped: Dropped::default(),
        }
    }

    /// Consumes all of `data`. Bytes that arrive after the result was returned are ignored.
    ///
    /// # Errors
    /// A message violates the protocol; see [`Error`].
    pub fn handle_recv(&mut self, data: &[u8]) -> Result<Option<Received>, Error> {
        match self.state {
            State::Reading => self.read(data).or_else(|error| self.fail(error)),
            State::Done => Ok(None),
            State::Failed(error) => Err(error),
        }
    }

    /// Handles the end of the remote's data. Pass in all received bytes first.
    ///
    /// # Errors
    /// No message was received, or the last one is incomplete.
    pub fn handle_eof(&mut self) -> Result<Option<Received>, Error> {
        match self.state {
            State::Reading if self.messages == 0 || !self.partial.is_empty() => self.fail(Error::UnexpectedEof),
            State::Reading => Ok(Some(self.complete())),
            State::Done => Ok(None),
            State::Failed(error) => Err(error),
        }
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout).
    pub fn poll_timeout(&self) -> Option<Instant> {
        (matches!(self.state, State::Reading) && self.deadline != Instant::NEVER).then_some(self.deadline)
    }

    /// Checks the deadline. Early, late and repeated calls are harmless.
    ///
    /// At the deadline, an incomplete message is discarded and the complete ones form the result.
    ///
    /// # Errors
    /// No message was complete at the deadline.
    pub fn handle_timeout(&mut self, now: Instant) -> Result<Option<Received>, Error> {
        let due = self.poll_timeout().is_some_and(|deadline| deadline <= now);
        match self.state {
            State::Reading if due && self.messages == 0 => self.fail(Error::Timeout),
            State::Reading if due => Ok(Some(self.complete())),
            State::Reading | State::Done => Ok(None),
            State::Failed(error) => Err(error),
        }
    }

    /// Whether the result has been returned. Further input is ignored.
    pub fn is_finished(&self) -> bool {
        matches!(self.state, State::Done)
    }

    fn read(&mut self, mut data: &[u8]) -> Result<Option<Received>, Error> {
        loop {
            let length = message_length(&self.partial)?;
            if let Some(message) = length.and_then(|(start, end)| self.partial.get(start..end)) {
                self.info.merge(message, &mut self.dropped)?;
                self.partial.clear();
                self.messages = self.messages.saturating_add(1);
                if self.messages == MAX_MESSAGES {
                    return Ok(Some(self.complete()));
                }
                continue;
            }
            if data.is_empty() {
                return Ok(None);
            }
            // Read the length byte by byte, then only the rest of the body, so that `partial` never holds more than one
            // message.
            let missing = length.map_or(1, |(_, end)| end.saturating_sub(self.partial.len()));
            let (piece, rest) = data.split_at_checked(missing).unwrap_or((data, &[]));
            self.partial.extend_from_slice(piece);
            data = rest;
        }
    }

    fn complete(&mut self) -> Received {
        self.state = State::Done;
        self.partial = Vec::new();
        let mut info = mem::take(&mut self.info);
        let claimed_key = match &info.public_key {
            Some(key) if *key == self.authenticated => ClaimedKey::Same,
            Some(_) => ClaimedKey::Different,
            None if self.dropped.public_key => ClaimedKey::Unusable,
            None => ClaimedKey::Absent,
        };
        if claimed_key != ClaimedKey::Same {
            info.public_key = None;
        }

        let peer_record = ClaimedRecord::check(info.signed_peer_record.take().as_deref(), &self.authenticated);
        let own = self.authenticated.peer_id();
        let claimed = info.listen_addrs.len();
        info.listen_addrs.retain(|addr| addr.peer_id().is_none_or(|named| named == own));
        let foreign = claimed.saturating_sub(info.listen_addrs.len());
        Received { info, claimed_key, peer_record, dropped: self.dropped.entries.saturating_add(foreign) }
    }

    fn fail<T>(&mut self, error: Error) -> Result<T, Error> {
        self.state = State::Failed(error);
        self.partial = Vec::new();
        self.info = Info::default();
        Err(error)
    }
}

/// Returns the start and end of the first message's body, once its length prefix is complete.
fn message_length(bytes: &[u8]) -> Result<Option<(usize, usize)>, Error> {
    let max = u64::try_from(MAX_MESSAGE_LEN).unwrap_or(u64::MAX);
    match varint::decode(bytes, max) {
        Ok(Some((length, start))) => {
            let length = usize::try_from(length).map_err(|_| Error::MessageTooLong)?;
            Ok(Some((start, start.saturating_add(length))))
        }
        Ok(None) => Ok(None),
        Err(varint::Error::NotMinimal) => Err(Error::LengthNotMinimal),
        Err(varint::Error::TooLong | varint::Error::TooLarge { .. }) => Err(Error::MessageTooLong),
    }
}
