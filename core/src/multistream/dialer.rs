use alloc::vec;
use alloc::vec::Vec;

use super::message::{HEADER, NA, Outgoing, Reader};
use super::{Error, MAX_PROPOSALS, Progress};
use crate::ProtocolId;

/// The proposing end of a negotiation.
///
/// ```text
/// AwaitHeader  header -> AwaitReply            anything else -> Failed
/// AwaitReply   echo of the proposal -> Agreed  `na` -> AwaitReply with the next proposal, or Unsupported
///              anything else -> Failed
/// any          end of stream -> Unsupported (rust-libp2p listeners refuse that way)
/// ```
///
/// The header and the first proposal are sent together. The listener's header may arrive at any time before its first
/// answer.
#[derive(Debug)]
pub struct Dialer {
    state: State,
    proposed: ProtocolId,
    candidates: vec::IntoIter<ProtocolId>,
    optimistic: bool,
    reader: Reader,
    outgoing: Outgoing,
}

/// The caller's list of proposals cannot be negotiated.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidProposals {
    /// There is nothing to propose.
    #[error("there is no protocol to propose")]
    Empty,
    /// There are more than [`MAX_PROPOSALS`].
    #[error("there are more than 64 protocols to propose")]
    TooMany,
}

#[derive(Clone, Copy, Debug)]
enum State {
    AwaitHeader,
    AwaitReply,
    Agreed,
    Unsupported,
    Failed(Error),
}

/// The kind of a message from the listener.
enum Message {
    Header,
    Echo,
    Refusal,
    Other,
}

impl Dialer {
    /// Creates a dialer that proposes `protocols` in order of preference.
    ///
    /// # Errors
    /// The list is empty or has more than [`MAX_PROPOSALS`] entries.
    pub fn new(protocols: impl IntoIterator<Item = ProtocolId>) -> Result<Self, InvalidProposals> {
        let protocols: Vec<_> = protocols.into_iter().take(MAX_PROPOSALS.saturating_add(1)).collect();
        if protocols.len() > MAX_PROPOSALS {
            return Err(InvalidProposals::TooMany);
        }
        let mut candidates = protocols.into_iter();
        let first = candidates.next().ok_or(InvalidProposals::Empty)?;
        Ok(Self::start(first, candidates, false))
    }

    /// Creates a dialer that proposes only `protocol` and waits for the answer. Does not allocate.
    pub fn single(protocol: ProtocolId) -> Self {
        Self::start(protocol, Vec::new().into_iter(), false)
    }

    /// Creates a dialer that proposes only `protocol` and lets the caller send data before the answer.
    ///
    /// This saves a round trip if the listener is known to serve the protocol. If it refuses, the data is lost and the
    /// stream is unusable. Do not use this if the data could be mistaken for another proposal, as a stream muxer's
    /// could.
    ///
    /// The caller must send the dialer's output before its own data, or before finishing an empty stream. It must also
    /// read the answer before dropping the stream, so that a go-libp2p listener can send it.
    pub fn optimistic(protocol: ProtocolId) -> Self {
        Self::start(protocol, Vec::new().into_iter(), true)
    }

    fn start(first: ProtocolId, candidates: vec::IntoIter<ProtocolId>, optimistic: bool) -> Self {
        let mut outgoing = Outgoing::default();
        outgoing.push_header();
        outgoing.push_name(first.clone());
        let reader = Reader::default();
        Self { state: State::AwaitHeader, proposed: first, candidates, optimistic, reader, outgoing }
    }

    /// Processes received bytes and returns the number consumed.
    ///
    /// Consumes all of `data` unless the negotiation ends within it. The rest belongs to the caller.
    ///
    /// # Errors
    /// The remote violated the protocol. See [`Error`] for the resulting state.
    pub fn handle_recv(&mut self, data: &[u8]) -> Result<(usize, Progress), Error> {
        let mut taken = 0_usize;
        while let State::AwaitHeader | State::AwaitReply = self.state {
            let rest = data.get(taken..).unwrap_or_default();
            match self.reader.read(rest) {
                Ok((count, Some(text))) => {
                    let message = Message::classify(text, &self.proposed);
                    taken = taken.saturating_add(count);
                    self.handle_message(message);
                }
                Ok((_, None)) => return Ok((data.len(), Progress::Pending)),
                Err(error) => self.end(State::Failed(error)),
            }
        }
        self.progress().map(|progress| (taken, progress))
    }

    /// Handles the end of the remote's data. Pass in all received bytes first.
    ///
    /// # Errors
    /// Only repeats an earlier error. A stream that ends without an answer counts as a refusal.
    pub fn handle_eof(&mut self) -> Result<Progress, Error> {
        if let State::AwaitHeader | State::AwaitReply = self.state {
            self.end(State::Unsupported);
        }
        self.progress()
    }

    /// Writes as much pending output as fits into `out` and returns its length, or 0 if there is none.
    #[must_use]
    pub fn poll_transmit(&mut self, out: &mut [u8]) -> usize {
        self.outgoing.poll_transmit(out)
    }

    /// Whether [`poll_transmit`](Self::poll_transmit) has something to write.
    pub fn wants_transmit(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether the caller can send application data before the answer arrives.
    pub fn is_optimistic(&self) -> bool {
        self.optimistic
    }

    /// Returns the latest proposal, which is the agreed protocol after [`Progress::Agreed`].
    pub fn proposed(&self) -> &ProtocolId {
        &self.proposed
    }

    fn handle_message(&mut self, message: Message) {
        match (self.state, message) {
            (State::AwaitHeader, Message::Header) => self.state = State::AwaitReply,
            (State::AwaitHeader, _) => self.end(State::Failed(Error::HeaderExpected)),
            (_, Message::Header) => self.end(State::Failed(Error::HeaderRepeated)),
            (_, Message::Other) => self.end(State::Failed(Error::UnexpectedMessage)),
            (_, Message::Echo | Message::Refusal) if !self.outgoing.is_empty() => {
                self.end(State::Failed(Error::ReplyTooEarly));
            }
            (_, Message::Echo) => self.end(State::Agreed),
            (_, Message::Refusal) => self.propose_next(),
        }
    }

    fn propose_next(&mut self) {
        match self.candidates.next() {
            Some(next) => {
                self.outgoing.push_name(next.clone());
                self.proposed = next;
            }
            None => self.end(State::Unsupported),
        }
    }

    fn end(&mut self, state: State) {
        self.state = state;
        self.reader = Reader::default();
        self.candidates = Vec::new().into_iter();
    }

    fn progress(&self) -> Result<Progress, Error> {
        match self.state {
            State::AwaitHeader | State::AwaitReply => Ok(Progress::Pending),
            State::Agreed => Ok(Progress::Agreed(self.proposed.clone())),
            State::Unsupported => Ok(Progress::Unsupported),
            State::Failed(error) => Err(error),
        }
    }

    #[cfg(test)]
    pub(super) fn buffer_capacity(&self) -> usize {
        self.reader.buffer_capacity()
    }
}

impl Message {
    fn classify(text: &str, proposed: &ProtocolId) -> Self {
        match text {
            HEADER => Self::Header,
            NA => Self::Refusal,
            _ if text == proposed.as_str() => Self::Echo,
            _ => Self::Other,
        }
    }
}
