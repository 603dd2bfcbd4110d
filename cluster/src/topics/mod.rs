//! Messages from one member to all, at most once and in the order of their sender.
//!
//! Each sender numbers its messages across all topics. A member keeps the highest number of each sender, which removes
//! duplicates and reveals gaps.

mod router;
mod subscribers;

pub use router::TopicError;
pub(crate) use router::{MAX_TOPIC_LEN, MAX_TOPIC_MESSAGE_LEN, Topics};
pub use subscribers::{SubscriptionId, TopicEvent, TopicMessage};
