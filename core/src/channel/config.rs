//! The limits of a channel.

use crate::{InvalidConfig, heap::replace_default, validation::Checker, yamux::Priority};

/// Upper bound of `max_message_len`, in bytes. Both ends hold a whole message in memory, so send longer data on a
/// stream of its own.
pub const MAX_MESSAGE_LEN: usize = 64 * 1024 * 1024;

/// The queue levels at which senders start and stop waiting.
///
/// The level counts messages that are not completely transmitted, and their bytes including length prefixes. The queue
/// blocks when either count reaches its high mark, and unblocks when both are at or below their low marks. The gap
/// avoids waking senders for every message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Watermarks {
    /// Number of queued messages at which senders start to wait. A higher value absorbs longer bursts and takes more
    /// memory. Default: 1000.
    pub high_messages: usize,
    /// Number of queued messages at which senders resume. Must be less than `high_messages`. A higher value wakes
    /// senders more often. Default: 500.
    pub low_messages: usize,
    /// Number of queued bytes at which senders start to wait. A peer that does not read can make this end hold at most
    /// this much plus one message. Default: 4 MiB.
    pub high_bytes: usize,
    /// Number of queued bytes at which senders resume. Must be less than `high_bytes`. A higher value wakes senders
    /// more often. Default: 2 MiB.
    pub low_bytes: usize,
}

impl Default for Watermarks {
    fn default() -> Self {
        Self { high_messages: 1000, low_messages: 500, high_bytes: 4 * 1024 * 1024, low_bytes: 2 * 1024 * 1024 }
    }
}

impl Watermarks {
    /// Replaces the high marks that are at their defaults, for a bounded heap.
    pub(crate) fn replace_defaults(&mut self, bytes: usize) {
        let default = Self::default();
        replace_default(&mut self.high_bytes, default.high_bytes, bytes);
        replace_default(&mut self.high_messages, default.high_messages, self.high_bytes.div_ceil(64));
        replace_default(&mut self.low_bytes, default.low_bytes, self.high_bytes / 2);
        replace_default(&mut self.low_messages, default.low_messages, self.high_messages / 2);
        self.low_bytes = self.low_bytes.min(self.high_bytes.saturating_sub(1));
        self.low_messages = self.low_messages.min(self.high_messages.saturating_sub(1));
    }

    fn check(self, check: &mut Checker) {
        let pairs = [
            ("watermarks.low_messages", self.low_messages, "watermarks.high_messages", self.high_messages),
            ("watermarks.low_bytes", self.low_bytes, "watermarks.high_bytes", self.high_bytes),
        ];
        for (low, low_mark, high, high_mark) in pairs {
            check.require(low_mark < high_mark, format_args!("{low} must be less than {high}"));
        }
    }
}

/// The policy for sending to a full queue. Set it in `config.when_full` of [`ChannelOptions`](super::ChannelOptions).
///
/// The queue fills only after the stream's window has, so a peer that pauses still gets many old messages. To send only
/// the latest state, skip an update while the channel's [`stats`](super::OutboxStats) show a backlog for the peer.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum WhenFull {
    /// The sender waits, or learns that it would have to.
    #[default]
    Wait,
    /// The new message is dropped and counted.
    DropNewest,
    /// The oldest messages whose transmission has not started are dropped and counted, until there is room.
    DropOldest,
}

/// The limits of a channel.
///
/// They apply to the [`Outbox`](super::Outbox) of each peer and the [`Inbox`](super::Inbox) of each stream. Check them
/// with [`validate`](Self::validate).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// Longest message in bytes, at most [`MAX_MESSAGE_LEN`]. A longer one cannot be sent. If a peer sends one, it is
    /// refused by its length prefix, before anything is allocated. Default: 1 MiB.
    pub max_message_len: usize,
    /// The queue levels at which senders wait and resume, per peer. Default: [`Watermarks::default`].
    pub watermarks: Watermarks,
    /// The policy for sending to a full queue. Default: [`WhenFull::Wait`].
    pub when_full: WhenFull,
    /// Maximum number of senders that wait for one peer. Stops a peer that does not read from blocking an unbounded
    /// number of tasks. Default: 4096.
    pub max_waiting: usize,
    /// Maximum number of received messages that wait for the application, per stream. Stops a flood of empty messages,
    /// each of which takes a queue entry. Default: 1000.
    pub max_received_messages: usize,
    /// Maximum number of received bytes that wait for the application, per stream. At the limit, reading stops and the
    /// stream's window fills. Stops a peer that sends faster than the application reads. Default: 1 MiB.
    pub max_received_bytes: usize,
    /// The share of the outgoing bandwidth that the channel's streams get. Default: [`Priority::Normal`].
    pub priority: Priority,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            max_message_len: 1024 * 1024,
            watermarks: Watermarks::default(),
            when_full: WhenFull::Wait,
            max_waiting: 4096,
            max_received_messages: 1000,
            max_received_bytes: 1024 * 1024,
            priority: Priority::Normal,
        }
    }
}

impl Config {
    /// Checks every value and reports all errors at once.
    pub fn validate(&self) -> Result<(), InvalidConfig> {
        let limits = [
            ("max_message_len", self.max_message_len),
            ("max_waiting", self.max_waiting),
            ("max_received_messages", self.max_received_messages),
            ("max_received_bytes", self.max_received_bytes),
        ];
        check_limits(limits, self.max_message_len, self.watermarks)
    }
}

/// Runs the checks that channels and requests share.
pub(crate) fn check_limits<const N: usize>(
    limits: [(&'static str, usize); N],
    max_message_len: usize,
    watermarks: Watermarks,
) -> Result<(), InvalidConfig> {
    let mut check = Checker::default();
    check.nonzero(limits);
    check.require(max_message_len <= MAX_MESSAGE_LEN, "max_message_len must be at most 64 MiB");
    watermarks.check(&mut check);
    check.finish()
}
