use super::message::{HEADER, Outgoing, Reader};
use super::{Error, MAX_PROPOSALS, Progress};
use crate::{ProtocolId, ProtocolSet};

/// The answering end of a negotiation.
///
/// ```text
/// AwaitHeader    header -> AwaitProposal, sends its header   anything else -> Failed
/// AwaitProposal  served name -> Agreed, sends the name       other text (also `ls`) -> AwaitProposal, sends `na`
///                header -> Failed                            not a message -> Failed
/// any            end of stream -> Failed
/// after a `na`   header, not a message, end of stream -> Unsupported
/// while holding  served name -> Agreed             name that is not -> Held, sends nothing
/// Held           release -> as that proposal, by the protocols served now    takes no input
/// ```
///
/// The row "after a `na`" covers an optimistic dialer. The bytes after its refused proposal are application data, not
/// further proposals, so they are not a violation.
///
/// The listener sends its header after receiving the dialer's. It goes out with the first answer, or alone if the
/// dialer waits for it before proposing. The dialer may have finished its half by the time the answer is due. Data
/// after an agreed proposal is valid even if the answer cannot be written.
///
/// A [holding](Self::holding) listener does not know all of its protocols yet, and defers unsupported proposals until
/// it does.
#[derive(Debug)]
pub struct Listener {
    state: State,
    supported: ProtocolSet,
    /// Further protocols, which the connection itself serves.
    builtins: &'static [ProtocolId],
    /// Proposals that are not supported are held instead of refused.
    holding: bool,
    /// Proposals refused so far.
    refused: usize,
    reader: Reader,
    outgoing: Outgoing,
}

#[derive(Clone, Debug)]
enum State {
    AwaitHeader,
    AwaitProposal,
    /// A proposal that is deferred until [`Listener::release`].
    Held(ProtocolId),
    Agreed(ProtocolId),
    Unsupported,
    Failed(Error),
}

/// The kind of a message from the dialer.
enum Message {
    Header,
    Served(ProtocolId),
    /// Holds the name only if it is valid and the listener is holding.
    NotServed(Option<ProtocolId>),
}

impl Listener {
    /// Creates a listener that accepts the first proposal that exactly matches one of `supported`.
    pub fn new(supported: ProtocolSet) -> Self {
        Self {
            state: State::AwaitHeader,
            supported,
            builtins: &[],
            holding: false,
            refused: 0,
            reader: Reader::default(),
            outgoing: Outgoing::default(),
        }
    }

    /// Creates a listener that holds an unsupported proposal until [`release`](Self::release).
    ///
    /// A proposal in `supported` is accepted immediately. While one [is held](Self::is_held), no input is consumed.
    pub fn holding(supported: ProtocolSet) -> Self {
        Self { holding: true, ..Self::new(supported) }
    }

    /// Also accepts these protocols.
    pub(crate) fn with_builtins(self, builtins: &'static [ProtocolId]) -> Self {
        Self { builtins, ..self }
    }

    /// Whether a proposal is waiting for [`release`](Self::release).
    pub fn is_held(&self) -> bool {
        matches!(self.state, State::Held(_))
    }

    /// Stops holding, replaces the supported protocols, and answers the held proposal if there is one.
    ///
    /// # Errors
    /// Only repeats an earlier error.
    pub fn release(&mut self, supported: ProtocolSet) -> Result<Progress, Error> {
        self.supported = supported;
        self.holding = false;
        if let State::Held(name) = &self.state {
            let message = Message::classify(name.as_str(), &self.supported, false);
            self.state = State::AwaitProposal;
            self.handle_message(message);
        }
        self.progress()
    }

    /// Processes received bytes and returns the number consumed.
    ///
    /// Consumes all of `data` unless the negotiation ends within it or a proposal [is held](Self::is_held). After
    /// [`Progress::Agreed`], the rest belongs to the protocol. After [`Progress::Unsupported`], discard it.
    ///
    /// # Errors
    /// The remote violated the protocol. See [`Error`] for the resulting state.
    pub fn handle_recv(&mut self, data: &[u8]) -> Result<(usize, Progress), Error> {
        let mut taken = 0_usize;
        while let State::AwaitHeader | State::AwaitProposal = self.state {
            let rest = data.get(taken..).unwrap_or_default();
            match self.reader.read(rest) {
                Ok((count, Some(text))) => {
                    let message = match self.builtins.iter().find(|builtin| builtin.as_str() == text) {
                        Some(builtin) => Message::Served(builtin.clone()),
                        None => Message::classify(text, &self.supported, self.holding),
                    };
                    taken = taken.saturating_add(count);
                    self.handle_message(message);
                }
                Ok((_, None)) => return Ok((data.len(), Progress::Pending)),
                Err(Error::TooManyBytes) => self.end(State::Failed(Error::TooManyBytes)),
                Err(error) => self.fail_unless_refused(error),
            }
        }
        self.progress().map(|progress| (taken, progress))
    }

    /// Handles the end of the remote's data. Pass in all received bytes first.
    ///
    /// # Errors
    /// The remote finished before proposing anything, or the negotiation had already failed.
    pub fn handle_eof(&mut self) -> Result<Progress, Error> {
        if let State::AwaitHeader | State::AwaitProposal = self.state {
            self.fail_unless_refused(Error::UnexpectedEof);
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

    fn handle_message(&mut self, message: Message) {
        match (&self.state, message) {
            (State::AwaitHeader, Message::Header) => {
                self.outgoing.push_header();
                self.state = State::AwaitProposal;
            }
            (State::AwaitHeader, _) => self.end(State::Failed(Error::HeaderExpected)),
            (_, Message::Header) => self.fail_unless_refused(Error::HeaderRepeated),
            (_, _) if self.refused == MAX_PROPOSALS => self.end(State::Failed(Error::TooManyProposals)),
            (_, Message::Served(name)) => {
                self.outgoing.push_name(name.clone());
                self.end(State::Agreed(name));
            }
            (_, Message::NotServed(Some(name))) => self.state = State::Held(name),
            (_, Message::NotServed(None)) => {
                self.outgoing.push_refusal();
                self.refused = self.refused.saturating_add(1);
            }
        }
    }

    fn fail_unless_refused(&mut self, error: Error) {
        self.end(if self.refused > 0 { State::Unsupported } else { State::Failed(error) });
    }

    fn end(&mut self, state: State) {
        self.state = state;
        self.reader = Reader::default();
    }

    fn progress(&self) -> Result<Progress, Error> {
        match &self.state {
            State::AwaitHeader | State::AwaitProposal | State::Held(_) => Ok(Progress::Pending),
            State::Agreed(name) => Ok(Progress::Agreed(name.clone())),
            State::Unsupported => Ok(Progress::Unsupported),
            State::Failed(error) => Err(*error),
        }
    }

    #[cfg(test)]
    pub(super) fn buffer_capacity(&self) -> usize {
        self.reader.buffer_capacity()
    }
}

impl Message {
    fn classify(text: &str, supported: &ProtocolSet, holding: bool) -> Self {
        match (text, supported.get(text)) {
            (HEADER, _) => Self::Header,
            (_, Some(name)) => Self::Served(name.clone()),
            (_, None) => Self::NotServed(holding.then(|| ProtocolId::new(text).ok()).flatten()),
        }
    }
}
