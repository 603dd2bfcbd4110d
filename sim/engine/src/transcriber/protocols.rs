//! Finds the application's messages within the protocols that carry them. See `docs/reference/wire.md`.

use septa_core::{protobuf, varint};

use super::content::{Content, Formatter};

/// With the port, it names the protocol of a plain connection. Those of libp2p begin with a slash.
const PLAIN: &str = "tcp/";
const GROUP: &str = "/septa/group/1.0.0";
const SHARED: &str = "/septa/shared/1.0.0";
/// The length of a channel's rejection, which tells it from a receipt.
const REJECTION_LEN: usize = 32;
/// The length of the proof that each end sends first in a closed group.
const PROOF_LEN: usize = 96;
const BUILT_IN: [&str; 4] = ["/ipfs/", "/libp2p/", "/septa/", "/perf/"];

// Field numbers of the pubsub specification.
const RPC_PUBLISH: u32 = 2;
const MESSAGE_DATA: u32 = 2;
const MESSAGE_TOPIC: u32 = 4;

/// A message as it was sent on a stream.
pub(super) struct Payload {
    pub(super) protocol: String,
    /// The role of the message in its protocol, such as `request 3`.
    pub(super) label: String,
    pub(super) content: Option<Content>,
    /// The framing is unknown, so this is whatever one frame of Yamux has carried.
    pub(super) is_write: bool,
    pub(super) is_housekeeping: bool,
}

impl Payload {
    /// Returns what a plain socket has written.
    pub(super) fn plain(port: u16, content: Content) -> Self {
        let protocol = format!("{PLAIN}{port}");
        Self { protocol, label: String::new(), content: Some(content), is_write: true, is_housekeeping: false }
    }

    pub(super) fn describe(&self, formatter: Formatter<'_>) -> String {
        let Some(content) = &self.content else { return self.label.clone() };
        if self.is_housekeeping {
            return format!("({} bytes)", content.len);
        }
        if self.protocol.starts_with(PLAIN) {
            return content.summarize(&self.protocol, formatter);
        }
        let text = content.describe(&self.protocol, self.is_write, formatter);
        if self.label.is_empty() { text } else { format!("{}: {text}", self.label) }
    }
}

pub(super) struct Protocol {
    name: String,
    kind: Kind,
    is_in_group: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Channel { has_greeting: bool },
    Requests,
    Gossip,
    Housekeeping,
    Unknown,
}

impl Protocol {
    pub(super) fn new(id: &str) -> Self {
        if let Some(name) = id.strip_prefix(SHARED) {
            return Self { name: name.to_owned(), kind: Kind::Requests, is_in_group: false };
        }

        let name = id.strip_prefix(GROUP).unwrap_or(id);
        let kind = if name.starts_with("/septa/channel/") {
            Kind::Channel { has_greeting: name.contains("/2.0.0") }
        } else if name.starts_with("/septa/rpc/") {
            Kind::Requests
        } else if name.starts_with("/meshsub/") {
            Kind::Gossip
        } else if BUILT_IN.iter().any(|prefix| name.starts_with(prefix)) || name.ends_with("/kad/1.0.0") {
            Kind::Housekeeping
        } else {
            Kind::Unknown
        };
        Self { name: name.to_owned(), kind, is_in_group: name != id }
    }

    /// Whether each message is known to follow its length.
    pub(super) fn is_prefixed(&self) -> bool {
        !matches!(self.kind, Kind::Housekeeping | Kind::Unknown)
    }

    pub(super) fn write(&self, bytes: &[u8]) -> Payload {
        Payload { is_write: true, ..self.payload(String::new(), Some(Content::of(bytes))) }
    }

    /// Describes something other than data that an end does with a stream.
    pub(super) fn signal(&self, label: &str) -> Payload {
        let is_housekeeping = matches!(self.kind, Kind::Housekeeping | Kind::Gossip);
        Payload { is_housekeeping, ..self.payload(label.to_owned(), None) }
    }

    /// Interprets a message that followed its length. `index` counts the messages of its sender on the stream.
    pub(super) fn unpack(&self, content: Content, index: u64, is_opener: bool) -> Vec<Payload> {
        let first = u64::from(self.is_in_group);
        let payload = match self.kind {
            _ if index < first && content.len == PROOF_LEN => self.housekeeping("proof"),
            Kind::Channel { .. } if !is_opener && content.len == REJECTION_LEN => {
                self.signal("(cannot decode a message)")
            }
            Kind::Channel { .. } if !is_opener => self.housekeeping("receipt"),
            Kind::Channel { has_greeting: true } if index == first => self.housekeeping("greeting"),
            Kind::Requests => self.request(content).unwrap_or_else(|| self.housekeeping("control")),
            Kind::Gossip if content.kept.len() == content.len => return self.published(&content.kept),
            _ => self.payload(String::new(), Some(content)),
        };
        vec![payload]
    }

    fn request(&self, mut content: Content) -> Option<Payload> {
        let (kind, rest) = content.kept.split_first()?;
        let kind = match kind {
            0 => "request",
            1 => "response",
            2 => "error",
            3 => "cancel",
            5 => "part of response",
            _ => return None,
        };
        let (number, len) = varint::decode(rest, varint::MAX_VALUE).ok()??;
        content.skip(1 + len);
        Some(self.payload(format!("{kind} {number}"), (kind != "cancel").then_some(content)))
    }

    fn published(&self, rpc: &[u8]) -> Vec<Payload> {
        let mut payloads = Vec::new();
        for message in fields(rpc, RPC_PUBLISH) {
            let topic = String::from_utf8_lossy(fields(message, MESSAGE_TOPIC).next().unwrap_or_default());
            let data = fields(message, MESSAGE_DATA).next().unwrap_or_default();
            payloads.push(self.payload(format!("topic {topic}"), Some(Content::of(data))));
        }
        if payloads.is_empty() {
            payloads.push(self.housekeeping("control"));
        }
        payloads
    }

    fn housekeeping(&self, label: &str) -> Payload {
        Payload { is_housekeeping: true, ..self.signal(label) }
    }

    fn payload(&self, label: String, content: Option<Content>) -> Payload {
        let is_housekeeping = self.kind == Kind::Housekeeping;
        Payload { protocol: self.name.clone(), label, content, is_write: false, is_housekeeping }
    }
}

fn fields(message: &[u8], wanted: u32) -> impl Iterator<Item = &[u8]> {
    let fields = protobuf::Reader::new(message).flatten().filter(move |(number, _)| *number == wanted);
    fields.filter_map(|(_, value)| value.bytes().ok())
}
