//! The names of publishers and packages.

use alloc::sync::Arc;
use core::{fmt, str::FromStr};

use super::ParseError;
use crate::folder;

/// Maximum length of a [`Name`], in bytes.
pub const MAX_NAME_LEN: usize = 64;

/// The name of a publisher or of a package. Safe to print, and to use as the name of a folder.
///
/// It is ASCII, so that no letter of another script can pass for a Latin one. Parsing lowers the case.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Name(Arc<str>);

/// A package with its publisher: `alice/tool`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct FullName {
    /// The name under which the owner has admitted the publisher's keys.
    pub publisher: Name,
    /// The name that the publisher has chosen.
    pub package: Name,
}

impl Name {
    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The name with `-` for each `_`.
    pub(super) fn folded(&self) -> Self {
        if self.0.contains('_') { Self(self.0.replace('_', "-").into()) } else { self.clone() }
    }
}

impl FromStr for Name {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let is_plain = |c: char| c.is_ascii_alphanumeric();
        let has_plain_ends = text.starts_with(is_plain) && text.ends_with(is_plain);
        if text.len() > MAX_NAME_LEN || !has_plain_ends || !text.chars().all(|c| is_plain(c) || "-_.".contains(c)) {
            return Err(ParseError::Name);
        }
        folder::check_name(text).map_err(|_| ParseError::Reserved)?;
        Ok(Self(text.to_ascii_lowercase().into()))
    }
}

impl FromStr for FullName {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let (publisher, package) = text.split_once('/').ok_or(ParseError::NoPublisher)?;
        Ok(Self { publisher: publisher.parse()?, package: package.parse()? })
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Display for FullName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&[self.publisher.as_str(), self.package.as_str()].join("/"))
    }
}
