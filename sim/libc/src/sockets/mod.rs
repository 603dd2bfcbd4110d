//! Decodes the calls on sockets, name lookups and lists of interfaces.

mod address;
pub(crate) mod calls;
mod decode;
pub(crate) mod interfaces;
pub(crate) mod lookup;
mod messages;

pub(crate) use decode::decode;
