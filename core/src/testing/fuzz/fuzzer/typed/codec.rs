//! The type of the requests and their format, without a type parameter.

use alloc::vec::Vec;

use serde::{Serialize, de::DeserializeOwned};

use super::tree::{Hint, Tree, with_hints};
use crate::{Format, testing::fuzz::world::catch};

/// A panic of the type's own code counts as a refusal here, because no peer has sent these values.
#[derive(Clone, Copy)]
pub(super) struct Codec {
    format: Format,
    accepts: fn(&Tree) -> bool,
    encode: fn(Format, &Tree) -> Option<Vec<u8>>,
    decode: fn(Format, &[u8]) -> Option<Tree>,
}

impl Codec {
    pub(super) fn new<Q: Serialize + DeserializeOwned>(format: Format) -> Self {
        Self {
            format,
            accepts: |tree| Q::deserialize(tree).is_ok(),
            encode: |format, tree| format.encode(&Q::deserialize(tree).ok()?).ok(),
            decode: |format, message| Tree::of(&format.decode::<Q>(message).ok()?),
        }
    }

    pub(super) fn accepts(self, tree: &Tree) -> bool {
        catch(|| (self.accepts)(tree)).unwrap_or(false)
    }

    /// Returns whether the type accepts the tree, and what it has revealed.
    pub(super) fn attempt(self, tree: &Tree) -> (bool, Vec<Hint>) {
        with_hints(|| self.accepts(tree))
    }

    pub(super) fn encode(self, tree: &Tree) -> Option<Vec<u8>> {
        catch(|| (self.encode)(self.format, tree)).ok()?
    }

    pub(super) fn decode(self, message: &[u8]) -> Option<Tree> {
        catch(|| (self.decode)(self.format, message)).ok()?
    }
}
