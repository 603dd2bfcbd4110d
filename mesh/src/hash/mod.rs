//! The ids of content, and the hashes that prove each of its pieces.
//!
//! BLAKE3 hashes its input as a binary tree. A piece of [`PIECE_SIZE`] bytes is a subtree, and its hash is the chaining
//! value of that subtree. Folded in pairs, the hashes of all pieces give the root, so a list of them proves itself.
//!
//! The *top list* folds to the id. Up to 1 GiB it has the hashes of the pieces. For larger content it has one hash for
//! each *page* of [`PAGE_PIECES`] piece hashes. Content of one piece needs no list: the hash of that piece is the id.
//!
//! A list does not prove the size. The parents of all pairs fold to the same id, and pass as the list of content half
//! as long. No data fits such a list, so the size is proven once the last piece has passed [`verify_piece`].
//!
//! ```
//! use septa_mesh::hash::{ContentId, HashList, Kind, verify_piece, verify_top};
//!
//! let bytes = vec![7; 600_000];
//! let list = HashList::of(Kind::File, &bytes).unwrap();
//! assert_eq!(list.id(), ContentId::of(&bytes));
//! assert!(verify_top(&list.id(), list.layout(), list.top()));
//! assert!(verify_piece(list.layout(), 2, &bytes[524_288..], &list.pieces()[2]));
//! ```

mod id;
mod layout;
mod list;
#[cfg(test)]
mod tests;

pub use id::{ContentId, Hash, Kind, ParseIdError};
pub use layout::{Layout, MAX_SIZE, PAGE_PIECES, PIECE_SIZE};
pub use list::{HashList, hash_piece, kind_of_top, verify_page, verify_piece, verify_top};
