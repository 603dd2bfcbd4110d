//! The messages of Bitswap 1.2 (<https://specs.ipfs.tech/bitswap-protocol/>), with the fields that this program uses.

#[derive(PartialEq, prost::Message)]
pub(crate) struct Message {
    #[prost(message, tag = "1")]
    pub(crate) wantlist: Option<Wantlist>,
    #[prost(message, repeated, tag = "3")]
    pub(crate) payload: Vec<Payload>,
    #[prost(message, repeated, tag = "4")]
    pub(crate) presences: Vec<Presence>,
}

#[derive(PartialEq, prost::Message)]
pub(crate) struct Wantlist {
    #[prost(message, repeated, tag = "1")]
    pub(crate) entries: Vec<Want>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Want {
    #[prost(bytes, tag = "1")]
    pub(crate) cid: Vec<u8>,
    #[prost(bool, tag = "3")]
    pub(crate) cancel: bool,
    /// The specification's `WantType`, whose two values are encoded like a `bool`.
    #[prost(bool, tag = "4")]
    pub(crate) presence_only: bool,
    #[prost(bool, tag = "5")]
    pub(crate) send_dont_have: bool,
}

#[derive(PartialEq, prost::Message)]
pub(crate) struct Payload {
    /// The CID without its digest, which the receiver computes.
    #[prost(bytes, tag = "1")]
    pub(crate) prefix: Vec<u8>,
    #[prost(bytes, tag = "2")]
    pub(crate) data: Vec<u8>,
}

#[derive(PartialEq, prost::Message)]
pub(crate) struct Presence {
    #[prost(bytes, tag = "1")]
    pub(crate) cid: Vec<u8>,
    /// The specification's `BlockPresenceType`, whose two values are encoded like a `bool`.
    #[prost(bool, tag = "2")]
    pub(crate) dont_have: bool,
}
