//! The ordered maps and sets of this crate's private state.

pub(crate) use alloc::collections::{BTreeMap as OrdMap, BTreeSet as OrdSet, btree_map::Entry};
