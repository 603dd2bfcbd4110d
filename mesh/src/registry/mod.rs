//! A package registry without a server.
//!
//! A registry is a key. Its owner admits keys under short names, and each of them signs one [`Head`] for one index of
//! [`Record`]s. A [`Follower`] hears of new heads by gossip, gets the indexes from its neighbours, and builds the whole
//! [`Catalogue`]. So searching and resolving need no network. The packages themselves are content by hash.
//!
//! * A version once seen keeps its content. Other content is refused and reported as a [`Conflict`].
//! * The name of a package has [owners](Catalogue::owners): its first publisher, and those that they add.
//! * A removal lists what the removed owner or key has done so far. Its later records do not count.
//! * A record that is missing from a newer index stays in the catalogue.
//! * A follower that meets another index of its own key merges it, and signs the result.
//! * Heads do not expire. So an attacker who controls all peers of a node can hide news from it.

mod access;
mod catalogue;
mod config;
mod error;
#[cfg(feature = "testing")]
pub mod fixtures;
mod follower;
mod head;
pub(crate) mod index;
mod label;
mod ledger;
mod name;
mod owner_list;
mod record;
mod release;
mod saved;
mod spec;
#[cfg(test)]
mod tests;
pub(crate) mod wire;

pub use access::Access;
pub use catalogue::{Catalogue, Conflict, MAX_CONFLICTS, MAX_WORDS};
pub use config::{Config, MAX_PUBLISHERS};
pub use error::{InvalidKey, ParseError, PublishError, ResolveError, RestoreError};
pub use follower::{Event, Follower, MAX_DOWNLOADS, PROTOCOL_PREFIX};
pub use head::Head;
pub use index::{MAX_INDEX_LEN, MAX_RECORDS, MAX_RELEASES};
pub use label::{Filter, Label, MAX_LABEL_LEN, MAX_LABELS};
pub use name::{FullName, MAX_NAME_LEN, Name};
pub use owner_list::Owners;
pub use record::{Details, KeptYanks, MAX_RECORD_LEN, Record};
pub use release::{Artifact, Need, Package, Release};
pub use saved::Saved;
pub use semver::Version;
pub use spec::{Major, Spec};
