//! What is fixed when a channel is opened.

use super::options::ChannelOptions;
use crate::{PeerId, ProtocolId, channel::Config};

/// Which streams carry the messages of a channel.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Mode {
    /// Each end sends on the stream that it opened. The other end accepts messages by finishing its half at once.
    Named,
    /// Each end sends on the stream that it opened, and leaves its half of the other stream alone.
    OneWay,
    /// Both ends send on the same stream.
    Shared,
}

pub(super) struct Setup {
    pub(super) local: PeerId,
    pub(super) protocol: ProtocolId,
    pub(super) mode: Mode,
    pub(super) options: ChannelOptions,
    /// The limits for messages as they are sent, compressed or not.
    pub(super) wire: Config,
}
