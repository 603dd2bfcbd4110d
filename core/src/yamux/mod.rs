//! Yamux: many streams over one ordered byte stream (`/yamux/1.0.0`, yamux spec).
//!
//! [`Session`] can be used on its own, over any secure ordered transport.

mod access;
mod backlog;
mod bulk;
mod config;
mod delivery;
mod error;
mod flood;
mod flow;
mod frames;
mod header;
mod keep_alive;
mod lifecycle;
mod lingering;
mod memory;
mod outcome;
mod outstanding;
mod owed;
mod pacing;
mod places;
pub mod raw;
mod receipts;
mod receive;
mod scheduler;
mod session;
mod shedding;
mod stream;
#[cfg(test)]
mod tests;
mod transmit;

pub use bulk::MIN_BULK_TRANSMIT;
pub use config::{Config, INITIAL_WINDOW, KeepAlive};
pub(crate) use delivery::{BACKLOG, Delivery, DeliveryStatus};
pub use error::{KeepAliveTimeout, OpenError, ReadError, Violation, WriteError};
pub use flood::FLOOD_INTERVAL;
pub use header::HEADER_LEN;
#[cfg(feature = "testing")]
pub(crate) use header::recode_header;
pub(crate) use header::{go_away_frame, ping_frame, reset_frame};
pub use keep_alive::MAX_RTT;
pub use lingering::MAX_DISCARDED;
pub(crate) use lingering::MAX_PAUSED_CHECKS;
pub(crate) use memory::{Account, STREAM_SEND_RESERVE};
pub use memory::{MemoryLimits, MemoryPool};
pub(crate) use outcome::{DroppedOutputs, Loss, Outcome, OutputState};
pub(crate) use outstanding::{Outstanding, Purpose};
pub(crate) use pacing::Piece;
pub(crate) use places::{MAX_UNREAD_WITHOUT_PLACE, MAX_WITHOUT_PLACE};
pub use receipts::{MAX_RECEIPTS, Receipt};
pub use scheduler::Priority;
pub use session::{Event, Session, SessionStats};
pub use stream::{StreamId, StreamStats};
pub use transmit::MIN_TRANSMIT_LEN;
