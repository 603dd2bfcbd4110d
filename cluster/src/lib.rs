#![doc = include_str!("../README.md")]
#![no_std]
#![cfg_attr(
    test,
    allow(clippy::arithmetic_side_effects, clippy::indexing_slicing, clippy::float_arithmetic, clippy::unreachable)
)]

extern crate alloc;
#[cfg(any(test, feature = "testing"))]
extern crate std;

pub mod cache;
mod clock;
mod cluster;
mod config;
mod instance;
mod members;
pub mod placement;
mod problem;
pub mod snapshots;
pub mod state;
pub mod store;
#[cfg(feature = "testing")]
pub mod testing;
mod topics;
mod view;
mod wire;

pub use clock::{ClockSkew, MAX_SKEW, Stamp};
#[cfg(feature = "json")]
pub use cluster::Value;
pub use cluster::{
    CacheOptions, Closed, Cluster, ClusterOptions, Decode, Encode, Error, LeaveError, LoadError, Lookup, LookupStep,
    Output, StartError, Tag,
};
pub use config::{Config, MAX_LABEL_LEN, MAX_META_ENTRIES, MAX_META_LEN, MAX_SEEDS, MetaTooLarge};
pub use instance::{Event, Instance, PROTOCOL, Stats};
pub use members::{MemberEvent, MemberStats};
pub use problem::Problem;
pub use topics::{SubscriptionId, TopicError, TopicEvent, TopicMessage};
pub use view::{MAX_MEMBERS, Member, Status, View};
