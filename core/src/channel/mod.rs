//! Messages between applications: the application handshake and named channels.
//!
//! [`Channel`] is a whole channel, and [`Requests`](crate::requests::Requests) is its like for requests. The rest are
//! their parts, which do no I/O: bytes go in, bytes and messages come out.
//!
//! A channel sends through one [`Outbox`] for each peer. It receives through [`inboxes`], which holds one [`Inbox`] for
//! each stream. In the [`handshake`], two applications accept or reject each other.

mod body;
mod broadcast;
mod capacity;
mod config;
mod drops;
pub(crate) mod encoded_queue;
mod epoch;
pub(crate) mod gate;
pub mod handshake;
mod inbox;
pub mod inboxes;
mod machine;
pub mod message;
mod name;
mod outbox;
mod received_queue;
#[cfg(test)]
mod tests;
pub(crate) mod transmit;

pub use body::{IntoMessage, MessageBody};
pub use broadcast::Broadcast;
pub use capacity::{MAX_STREAMS_PER_PEER, MESSAGE_OVERHEAD, TotalLimits};
pub(crate) use config::check_limits;
pub use config::{Config, MAX_MESSAGE_LEN, Watermarks, WhenFull};
pub use drops::{DropCounts, DropReason};
pub use encoded_queue::Payload;
pub use epoch::Epoch;
pub use gate::Ticket;
pub use inbox::{Inbox, InboxStats, Message, RecvError};
#[cfg(feature = "typed")]
pub use machine::Loan;
pub use machine::{
    Channel, ChannelError, ChannelOptions, Codec, Encoded, Event, Flush, LossCursor, Malformed, Place, Received,
    Returned, SendError, TrySendError, UntoldLosses,
};
#[cfg(feature = "zstd")]
pub use machine::{CompressionLevel, InvalidCompressionLevel};
pub use name::{ChannelName, InvalidChannelName, MAX_NAME_LEN, Variant};
pub use outbox::{Lost, Outbox, OutboxStats, PushError, Pushed};
