//! What is fixed when a channel is opened.

use alloc::vec::Vec;

use super::options::ChannelOptions;
use crate::{PeerId, ProtocolId, channel::Config};

/// Which streams carry the messages of a channel.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Mode {
    /// Each end sends on the stream that it opened. The other end writes receipts or, in version 1, accepts messages by
    /// finishing its half at once.
    Named,
    /// Each end sends on the stream that it opened, and leaves its half of the other stream alone.
    OneWay,
    /// Both ends send on the same stream.
    Shared,
}

pub(super) struct Setup {
    pub(super) local: PeerId,
    /// The protocol that names the channel in errors and metrics. For a named channel, it is that of version 1.
    pub(super) protocol: ProtocolId,
    /// All versions, the newest first.
    pub(super) proposed: Vec<ProtocolId>,
    /// All versions, `protocol` first, so that the error for a channel that is opened twice names that.
    pub(super) served: Vec<ProtocolId>,
    pub(super) mode: Mode,
    pub(super) options: ChannelOptions,
    /// The limits for messages as they are sent, compressed or not.
    pub(super) wire: Config,
    /// The code of the format in which the application sends. `None` until its first typed message.
    pub(super) format: Option<u8>,
    /// Messages in doubt are sent again instead of being handed back.
    pub(super) is_at_least_once: bool,
    /// The channel runs on a host with a bounded heap.
    pub(super) is_bounded: bool,
}

impl Setup {
    /// Whether a stream with the agreed protocol has acknowledgements.
    pub(super) fn is_acknowledged(&self, agreed: &ProtocolId) -> bool {
        *agreed != self.protocol
    }
}
