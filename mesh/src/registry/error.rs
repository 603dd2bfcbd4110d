//! The ways in which a registry refuses.

use alloc::{
    string::{String, ToString},
    vec::Vec,
};

use septa_core::PeerId;

use super::{
    FullName, MAX_LABEL_LEN, MAX_LABELS, MAX_NAME_LEN, MAX_PUBLISHERS, MAX_RECORD_LEN, Name, record::MAX_DETAILS_LEN,
};

/// A peer id contains no key that can sign heads.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0} is not an Ed25519 key; {advice}", advice = self.advice())]
pub struct InvalidKey(pub PeerId);

septa_core::error_hints!(InvalidKey {
    _ => "a registry takes only those, which begin with 12D3KooW",
});

septa_core::error_codes!(InvalidKey {
    _ => ("invalid_argument", false),
});

/// A text is not a [`Name`], a [`FullName`], a [`Spec`](super::Spec) or a [`Label`](super::Label).
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ParseError {
    /// A name is empty, too long, or has other characters.
    #[error("a name has 1 to {MAX_NAME_LEN} of a-z, 0-9, '-', '_' and '.', with a letter, a digit or '_' at each end")]
    Name,
    /// A name cannot be the name of a folder everywhere.
    #[error("Windows reserves this name")]
    Reserved,
    /// The publisher is missing.
    #[error("a full name looks like alice/tool")]
    NoPublisher,
    /// The text after `@` is not understood.
    #[error("a version looks like 1, 1.4 or 1.4.2 (at least that, same major), or =1.4.2 (exactly that)")]
    Version,
    /// A category or a tag is empty, too long, or has a forbidden character.
    #[error("a category or a tag has 1 to {MAX_LABEL_LEN} bytes, and no comma or control character")]
    Label,
}

septa_core::error_codes!(ParseError {
    _ => ("invalid_argument", false),
});

/// Why a record was not added. Nothing has changed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PublishError {
    /// As far as this node knows, the key has no name in the registry. The owner needs one, too.
    #[error("the owner of the registry has not admitted the key {0}")]
    NotAdmitted(PeerId),
    /// The key was removed, which is final.
    #[error("the key {0} was removed from the registry; {advice}", advice = self.advice())]
    Removed(PeerId),
    /// This node does not have the owner's key.
    #[error("only the owner of the registry can admit and remove keys")]
    NotOwner,
    /// The key to remove is the owner's.
    #[error("the owner cannot be removed from the registry")]
    IsOwner,
    /// The key to admit has another name.
    #[error("this key is already admitted as {0}")]
    AlreadyAdmitted(Name),
    /// The key to admit, or this node's own, cannot sign.
    #[error(transparent)]
    InvalidKey(#[from] InvalidKey),
    /// The registry has [`MAX_PUBLISHERS`].
    #[error("the registry has reached its limit of {MAX_PUBLISHERS} keys")]
    TooManyPublishers,
    /// The version exists with other content or other dependencies.
    #[error("{0} is already published with other content or dependencies; {advice}", advice = self.advice())]
    VersionTaken(String),
    /// The version to yank does not exist.
    #[error("{0} is not published")]
    NotPublished(String),
    /// A version ends in `+build`, so two contents could pass for one version.
    #[error("a version cannot have build metadata; {}", self.advice())]
    BuildMetadata,
    /// A text could drive a terminal.
    #[error("the description and the words must be one line without control characters")]
    ControlCharacter,
    /// The record is longer than [`MAX_RECORD_LEN`].
    #[error("the description, words and dependencies of a release are limited to {MAX_RECORD_LEN} bytes together")]
    TooLong,
    /// The content is larger than any that can be fetched.
    #[error("a package is limited to 4 TiB")]
    TooLarge,
    /// The key has reached [`max_kept_len`](super::Config::max_kept_len), or a thief has used up its head numbers.
    #[error("this key cannot publish any more; {}", self.advice())]
    Exhausted,
    /// The name of the package has these owners, and the publisher is not among them.
    #[error("the name {0} belongs to {owners}", owners = list(.1))]
    NameTaken(Name, Vec<Name>),
    /// Another owner of the name has published the version.
    #[error("{0} is already published; {advice}", advice = self.advice())]
    PublishedByOther(String),
    /// No key that can publish has this name.
    #[error("the registry has no publisher {0}")]
    UnknownPublisher(Name),
    /// The owner to remove is the only one.
    #[error("{0} is the only owner; {advice}", advice = self.advice())]
    LastOwner(Name),
    /// `NAME@VERSION` could not be the name of a folder.
    #[error("the name and the version are limited to 254 bytes together; {}", self.advice())]
    VersionTooLong,
    /// The [details](super::Record::details) are too long.
    #[error("the details of a release are limited to {MAX_DETAILS_LEN} bytes")]
    DetailsTooLong,
    /// The publisher was removed from the owners of this name.
    #[error("this publisher was removed from the owners of the name {0}")]
    FormerOwner(Name),
    /// The release has more than [`MAX_LABELS`] categories or tags.
    #[error("a release is limited to {MAX_LABELS} categories and {MAX_LABELS} tags")]
    TooManyLabels,
}

septa_core::error_hints!(PublishError {
    Self::Removed(_) => "the owner can admit a new key",
    Self::InvalidKey(error) => error.hint()?,
    Self::VersionTaken(_) => "choose a new version",
    Self::BuildMetadata => "leave out the '+' and what follows",
    Self::Exhausted => "the owner can admit a new key under the same name",
    Self::PublishedByOther(_) => "choose a new version",
    Self::LastOwner(_) => "add another one first",
    Self::VersionTooLong => "choose a shorter version",
});

septa_core::error_codes!(PublishError {
    Self::NotAdmitted(_) | Self::UnknownPublisher(_) => ("not_admitted", false),
    Self::Removed(_) => ("key_removed", false),
    Self::NotOwner | Self::NameTaken(..) | Self::FormerOwner(_) => ("not_owner", false),
    Self::AlreadyAdmitted(_) | Self::VersionTaken(_) | Self::PublishedByOther(_) => ("already_exists", false),
    Self::NotPublished(_) => ("unknown_package", false),
    Self::TooManyPublishers | Self::Exhausted => ("limit_reached", false),
    Self::TooLong | Self::TooLarge | Self::VersionTooLong | Self::DetailsTooLong => ("too_long", false),
    Self::TooManyLabels => ("too_long", false),
    Self::IsOwner | Self::LastOwner(_) | Self::BuildMetadata | Self::ControlCharacter => ("invalid_argument", false),
    Self::InvalidKey(error) => error.classify(),
});

/// Why no release was chosen.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ResolveError {
    /// No publisher, or not the named one, has the package.
    #[error("the registry has no package {0}")]
    Unknown(String),
    /// Several publishers have a package of this name.
    #[error("several publishers have this package; {}", self.advice())]
    Ambiguous(Vec<FullName>),
    /// The package exists, but no fitting release that is not yanked.
    #[error("no release fits {spec}; {}", newest.as_ref().map_or("all are yanked".into(), |v| ["the newest is ", v].concat()))]
    NoVersion {
        /// The request.
        spec: String,
        /// The newest version that is not yanked.
        newest: Option<String>,
    },
    /// A dependency has no fitting release.
    #[error("{by} needs {need}, which is yanked, removed or has not arrived yet")]
    Unmet {
        /// The release that has the dependency.
        by: String,
        /// The dependency.
        need: String,
    },
    /// An exact version or a pre-release was asked for, and another version of the same major is needed, too.
    #[error("both {0} and {1} are needed, but only one release of a major can be used")]
    Clash(String, String),
    /// A dependency names an exact version.
    #[error("a dependency cannot name an exact version; {}", self.advice())]
    Pinned,
}

septa_core::error_hints!(ResolveError {
    Self::Ambiguous(names) => format_args!("choose one of {}", list(names)),
    Self::Pinned => "leave out the '='",
});

septa_core::error_codes!(ResolveError {
    Self::Unknown(_) => ("unknown_package", false),
    Self::Ambiguous(_) => ("ambiguous", false),
    Self::NoVersion { .. } => ("no_version", false),
    Self::Unmet { .. } | Self::Clash(..) => ("unmet_dependency", false),
    Self::Pinned => ("invalid_argument", false),
});

/// Why a [`Saved`](super::Saved) cannot be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RestoreError {
    /// The format has another version.
    #[error("it was written by a newer version of Septa")]
    Newer,
    /// The bytes have changed, or belong to another registry.
    #[error("it is damaged; {}", self.advice())]
    Damaged,
}

septa_core::error_hints!(RestoreError {
    Self::Damaged => "move it away, and other followers will send the index again",
});

septa_core::error_codes!(RestoreError {
    Self::Newer => ("newer_format", false),
    Self::Damaged => ("damaged", false),
});

fn list(names: &[impl ToString]) -> String {
    Vec::from_iter(names.iter().map(ToString::to_string)).join(", ")
}
