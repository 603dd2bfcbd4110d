//! An instance as applications use it: behind its gate, with typed values, and with results of joining and leaving.

mod error;
#[cfg(feature = "json")]
mod json;
mod lookup;
mod machine;
mod membership;
mod options;
mod refusals;
#[cfg(test)]
mod tests;
mod value;
mod values;

pub use error::{Closed, Error, LeaveError, LoadError, StartError};
#[cfg(feature = "json")]
pub use json::Value;
pub use lookup::{Lookup, LookupStep};
pub use membership::{Cluster, Output};
pub use options::{CacheOptions, ClusterOptions};
pub use value::{Decode, Encode, Tag};
