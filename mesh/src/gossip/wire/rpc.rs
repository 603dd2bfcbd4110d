//! Decodes RPCs in place.

use septa_core::{
    PeerId,
    protobuf::{Error, Reader, Value},
};

use super::{Message, schema};

/// A well-formed RPC, borrowed from its frame.
///
/// Nothing is copied or allocated, so a frame of a million empty entries costs no memory. Unknown fields are skipped.
/// Topics are bytes: one that is not UTF-8 matches no subscription.
#[derive(Clone, Copy, Debug)]
pub struct Rpc<'a> {
    frame: &'a [u8],
    /// The length of the longest frame that the sender wants, if it announces one.
    pub(crate) max_frame_len: Option<u64>,
    /// How many messages the sender has received from this node, if it remembers an earlier stream.
    pub(crate) received: Option<u64>,
}

/// Announces that the sender joined or left a topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Subscription<'a> {
    /// The name of the topic.
    pub topic: &'a [u8],
    /// True if the sender joined.
    pub subscribe: bool,
}

/// A control message.
#[derive(Clone, Debug)]
pub enum Control<'a> {
    /// Offers messages from the sender's cache.
    IHave {
        /// The topic of the messages.
        topic: &'a [u8],
        /// The messages offered.
        ids: Ids<'a>,
    },
    /// Asks for messages that were offered.
    IWant {
        /// The messages asked for.
        ids: Ids<'a>,
    },
    /// Announces that the sender added the receiver to its mesh.
    Graft {
        /// The topic of the mesh.
        topic: &'a [u8],
    },
    /// Announces that the sender removed the receiver from its mesh. Exchanged peers are skipped.
    Prune {
        /// The topic of the mesh.
        topic: &'a [u8],
        /// Seconds before the next GRAFT is allowed. The sender can choose any value.
        backoff: Option<u64>,
    },
    /// Declines messages that the sender already has.
    IDontWant {
        /// The messages declined.
        ids: Ids<'a>,
    },
}

/// A peer that a PRUNE names.
#[derive(Clone, Copy)]
pub(crate) struct PeerInfo<'a> {
    pub(crate) id: PeerId,
    /// The envelope of its signed record, not yet verified.
    pub(crate) record: Option<&'a [u8]>,
}

/// Iterates over the message ids of a control message.
#[derive(Clone, Debug)]
pub struct Ids<'a>(Repeated<'a>);

impl<'a> Rpc<'a> {
    /// Checks a whole frame, given without its length prefix.
    ///
    /// # Errors
    /// The frame or an entry in it is not valid protobuf, or a known field has the wrong type.
    pub fn decode(frame: &'a [u8]) -> Result<Self, Error> {
        let mut max_frame_len = None;
        let mut received = None;
        for field in Reader::new(frame) {
            match field? {
                (schema::RPC_SUBSCRIPTION, value) => _ = Subscription::decode(value.bytes()?)?,
                (schema::RPC_MESSAGE, value) => _ = Message::decode(value.bytes()?)?,
                (schema::RPC_CONTROL, value) => {
                    for control in Reader::new(value.bytes()?) {
                        Control::decode(control?)?;
                    }
                }
                (schema::RPC_MAX_FRAME_LEN, value) => max_frame_len = value.uint64().ok(),
                (schema::RPC_RECEIVED, value) => received = value.uint64().ok(),
                _ => {}
            }
        }
        Ok(Self { frame, max_frame_len, received })
    }

    /// Returns the subscriptions in wire order.
    pub fn subscriptions(&self) -> impl Iterator<Item = Subscription<'a>> + use<'a> {
        Repeated::new(self.frame, schema::RPC_SUBSCRIPTION).filter_map(|entry| Subscription::decode(entry).ok())
    }

    /// Returns the published messages in wire order.
    pub fn messages(&self) -> impl Iterator<Item = Message<'a>> + use<'a> {
        Repeated::new(self.frame, schema::RPC_MESSAGE).filter_map(|entry| Message::decode(entry).ok())
    }

    /// Returns the control messages in wire order.
    pub fn controls(&self) -> impl Iterator<Item = Control<'a>> + use<'a> {
        // Protobuf merges the occurrences of a nested message.
        Repeated::new(self.frame, schema::RPC_CONTROL)
            .flat_map(Reader::new)
            .filter_map(|field| field.and_then(Control::decode).ok().flatten())
    }

    /// Returns the topic of each PRUNE, and its entries for [`PeerInfo::decode`].
    pub(crate) fn pruned_peers(&self) -> impl Iterator<Item = (&'a [u8], impl Iterator<Item = &'a [u8]>)> {
        let controls = Repeated::new(self.frame, schema::RPC_CONTROL);
        controls.flat_map(|control| Repeated::new(control, schema::PRUNE)).map(|prune| {
            let topic = Repeated::new(prune, schema::CONTROL_TOPIC).last().unwrap_or_default();
            (topic, Repeated::new(prune, schema::PRUNE_PEER))
        })
    }
}

impl<'a> PeerInfo<'a> {
    /// Returns `None` for a malformed entry.
    pub(crate) fn decode(entry: &'a [u8]) -> Option<Self> {
        let id = PeerId::from_bytes(last(entry, schema::PEER_ID, Value::bytes).ok()??).ok()?;
        let record = last(entry, schema::PEER_RECORD, Value::bytes).ok()?;
        Some(Self { id, record: record.filter(|record| !record.is_empty()) })
    }
}

impl<'a> Subscription<'a> {
    fn decode(entry: &'a [u8]) -> Result<Self, Error> {
        Ok(Self {
            topic: last(entry, schema::SUBSCRIPTION_TOPIC, Value::bytes)?.unwrap_or_default(),
            subscribe: last(entry, schema::SUBSCRIPTION_FLAG, Value::uint64)?.is_some_and(|flag| flag != 0),
        })
    }
}

impl<'a> Control<'a> {
    /// Returns `None` for an unknown kind, such as the extensions of version 1.3.
    fn decode((kind, value): (u32, Value<'a>)) -> Result<Option<Self>, Error> {
        let topic = || last(value.bytes()?, schema::CONTROL_TOPIC, Value::bytes).map(Option::unwrap_or_default);
        let backoff = || last(value.bytes()?, schema::PRUNE_BACKOFF, Value::uint64);
        let ids = |number| {
            let entry = value.bytes()?;
            last(entry, number, Value::bytes).map(|_| Ids(Repeated::new(entry, number)))
        };
        Ok(Some(match kind {
            schema::IHAVE => Self::IHave { topic: topic()?, ids: ids(schema::IHAVE_ID)? },
            schema::IWANT => Self::IWant { ids: ids(schema::WANT_ID)? },
            schema::GRAFT => Self::Graft { topic: topic()? },
            schema::PRUNE => Self::Prune { topic: topic()?, backoff: backoff()? },
            schema::IDONTWANT => Self::IDontWant { ids: ids(schema::WANT_ID)? },
            _ => return Ok(None),
        }))
    }
}

impl<'a> Iterator for Ids<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        self.0.next()
    }
}

/// Checks `entry` and the type of each occurrence of a field. Returns the last one, which wins in protobuf.
fn last<'a, T>(entry: &'a [u8], number: u32, read: fn(Value<'a>) -> Result<T, Error>) -> Result<Option<T>, Error> {
    Reader::new(entry).try_fold(None, |last, field| match field? {
        (found, value) if found == number => read(value).map(Some),
        _ => Ok(last),
    })
}

/// The occurrences of a `bytes` field in a message that has been checked.
#[derive(Clone, Debug)]
struct Repeated<'a> {
    fields: Reader<'a>,
    number: u32,
}

impl<'a> Repeated<'a> {
    fn new(message: &'a [u8], number: u32) -> Self {
        Self { fields: Reader::new(message), number }
    }
}

impl<'a> Iterator for Repeated<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        self.fields.find_map(|field| match field {
            Ok((number, Value::Bytes(bytes))) if number == self.number => Some(bytes),
            _ => None,
        })
    }
}
