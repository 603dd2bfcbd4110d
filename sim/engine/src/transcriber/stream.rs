//! Follows one stream: the negotiation of its protocol, and then its messages.

use septa_core::varint;

use super::{
    content::Content,
    protocols::{Payload, Protocol},
};
use crate::export::{Stop, line};

const MULTISTREAM: &[u8] = b"/multistream/1.0.0";
const NOT_AVAILABLE: &[u8] = b"na";

#[derive(Default)]
pub(super) struct Stream {
    /// The protocol that was named last. The opener can send data before its proposal is accepted.
    protocol: Option<Protocol>,
    opener: Half,
    acceptor: Half,
}

#[derive(Default)]
struct Half {
    state: State,
    /// An incomplete line or length.
    buffer: Vec<u8>,
    messages: u64,
    has_finished: bool,
}

#[derive(Default)]
enum State {
    #[default]
    Negotiating,
    BetweenMessages,
    InMessage {
        len: usize,
        content: Content,
    },
    /// The bytes do not follow the protocol.
    Opaque,
}

impl Stream {
    /// Takes the body of a frame, and returns the messages that it completes.
    pub(super) fn take(&mut self, is_opener: bool, bytes: &[u8]) -> Vec<Payload> {
        let mut buffer = std::mem::take(&mut self.half(is_opener).buffer);
        buffer.extend_from_slice(bytes);

        let mut payloads = Vec::new();
        let mut rest = buffer.as_slice();
        let stop = loop {
            match self.step(is_opener, rest, &mut payloads) {
                Ok(left) => rest = left,
                Err(stop) => break stop,
            }
        };
        match stop {
            Stop::Incomplete => self.half(is_opener).buffer = rest.to_vec(),
            Stop::Foreign => self.half(is_opener).state = State::Opaque,
        }
        payloads
    }

    /// Ends one half, and returns whether both have ended.
    pub(super) fn finish(&mut self, is_opener: bool) -> bool {
        self.half(is_opener).has_finished = true;
        self.half(!is_opener).has_finished
    }

    pub(super) fn reset(&self) -> Option<Payload> {
        Some(self.protocol.as_ref()?.signal("(resets the stream)"))
    }

    fn step<'b>(&mut self, is_opener: bool, bytes: &'b [u8], payloads: &mut Vec<Payload>) -> Result<&'b [u8], Stop> {
        let half = if is_opener { &mut self.opener } else { &mut self.acceptor };
        match (&mut half.state, &self.protocol) {
            (State::InMessage { len, content }, Some(protocol)) if content.len == *len => {
                payloads.extend(protocol.unpack(std::mem::take(content), half.messages, is_opener));
                half.messages += 1;
                half.state = State::BetweenMessages;
                Ok(bytes)
            }
            _ if bytes.is_empty() => Err(Stop::Incomplete),
            (State::Negotiating, _) => {
                let (line, rest) = line(bytes)?;
                payloads.extend(self.negotiate(is_opener, line));
                Ok(rest)
            }
            (State::Opaque, _) | (_, None) => Err(Stop::Foreign),
            (State::BetweenMessages, Some(protocol)) if !protocol.is_prefixed() => {
                payloads.push(protocol.write(bytes));
                Ok(&[])
            }
            (State::BetweenMessages, _) => {
                let decoded = varint::decode(bytes, u32::MAX.into()).map_err(|_| Stop::Foreign)?;
                let (len, prefix_len) = decoded.ok_or(Stop::Incomplete)?;
                half.state = State::InMessage { len: len as usize, content: Content::default() };
                Ok(&bytes[prefix_len..])
            }
            (State::InMessage { len, content }, _) => {
                let (part, rest) = bytes.split_at(bytes.len().min(*len - content.len));
                content.extend(part);
                Ok(rest)
            }
        }
    }

    fn negotiate(&mut self, is_opener: bool, line: &[u8]) -> Option<Payload> {
        match line {
            MULTISTREAM => None,
            NOT_AVAILABLE => {
                self.opener.state = State::Negotiating;
                Some(self.protocol.take()?.signal("(does not serve this protocol)"))
            }
            name => {
                self.protocol = Some(Protocol::new(&String::from_utf8_lossy(name)));
                self.half(is_opener).state = State::BetweenMessages;
                None
            }
        }
    }

    fn half(&mut self, is_opener: bool) -> &mut Half {
        if is_opener { &mut self.opener } else { &mut self.acceptor }
    }
}
