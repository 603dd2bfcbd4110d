//! The names of publishers and packages.

use alloc::{
    format,
    string::{String, ToString},
    sync::Arc,
};
use core::{fmt, str::FromStr};

use super::ParseError;
use crate::{folder, hash::ContentId};

/// Maximum length of a [`Name`], in bytes.
pub const MAX_NAME_LEN: usize = 64;

/// The name of a publisher or of a package. Safe to print, and to use as the name of a folder.
///
/// It is ASCII, so that no letter of another script can pass for a Latin one. Parsing lowers the case. A text that
/// begins or ends with `_`, as the name of a crate can, parses as its [stand-in](Self::of_crate).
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

    /// Returns the name of the package that holds a crate.
    ///
    /// Cargo allows more names, such as `_x` and `aux`. Those get a stand-in like `crate-x-0123456789ab`, because a
    /// follower refuses the whole index of a publisher that uses one.
    pub fn of_crate(name: &str) -> Self {
        Self::exact(name).unwrap_or_else(|_| {
            let hash = ContentId::of(name.to_lowercase().replace('_', "-").as_bytes()).to_string();
            let plain = String::from_iter(name.chars().filter(char::is_ascii_alphanumeric).take(40));
            Self(format!("crate-{plain}-{hash:.12}").to_ascii_lowercase().into())
        })
    }

    /// Parses a name as records have it.
    pub(super) fn exact(text: &str) -> Result<Self, ParseError> {
        if !is_spelled(text, |end| end.is_ascii_alphanumeric()) {
            return Err(ParseError::Name);
        }
        folder::check_name(text).map_err(|_| ParseError::Reserved)?;
        Ok(Self(text.to_ascii_lowercase().into()))
    }

    /// The name with `-` for each `_`.
    pub(super) fn folded(&self) -> Self {
        if self.0.contains('_') { Self(self.0.replace('_', "-").into()) } else { self.clone() }
    }
}

impl FromStr for Name {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        match Self::exact(text) {
            Err(ParseError::Name) if is_spelled(text, |end| end.is_ascii_alphanumeric() || end == '_') => {
                Ok(Self::of_crate(text))
            }
            result => result,
        }
    }
}

fn is_spelled(text: &str, can_end: impl Fn(char) -> bool + Copy) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    text.len() <= MAX_NAME_LEN && text.starts_with(can_end) && text.ends_with(can_end) && text.chars().all(is_allowed)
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
