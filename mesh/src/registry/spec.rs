//! Requests for a package, and the versions that fit them.

use alloc::format;
use core::{fmt, str::FromStr};

use semver::Version;

use super::{Name, ParseError};

/// The part of a version up to its first number that is not 0: `1`, `0.3` or `0.0.7`.
///
/// Within a major, a newer release can stand in for an older one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Major(u64, u64, u64);

impl Major {
    /// Returns the major of a version.
    pub fn of(version: &Version) -> Self {
        match (version.major, version.minor) {
            (0, 0) => Self(0, 0, version.patch),
            (0, minor) => Self(0, minor, 0),
            (major, _) => Self(major, 0, 0),
        }
    }
}

impl fmt::Display for Major {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self(0, 0, patch) => write!(f, "0.0.{patch}"),
            Self(0, minor, _) => write!(f, "0.{minor}"),
            Self(major, ..) => write!(f, "{major}"),
        }
    }
}

/// A request for a package, as people type it.
///
/// | text | release |
/// |---|---|
/// | `tool`, `alice/tool` | the newest; a pre-release only if there is no other |
/// | `tool@1`, `tool@1.4`, `tool@1.4.2` | the newest of that [`Major`], and at least that version |
/// | `tool@=1.4.2` | exactly that version |
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Spec {
    /// Can be left out while only one publisher has the package.
    pub publisher: Option<Name>,
    /// The package.
    pub package: Name,
    pub(super) versions: Option<semver::Comparator>,
}

impl Spec {
    /// Whether `version` fits the part after `@`, by the rules of cargo.
    pub fn accepts(&self, version: &Version) -> bool {
        self.versions.as_ref().is_none_or(|versions| versions.matches(version))
    }
}

impl FromStr for Spec {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let (name, versions) = text.trim().split_once('@').unwrap_or((text.trim(), "latest"));
        let (publisher, package) = name.split_once('/').map_or((None, name), |(first, rest)| (Some(first), rest));
        let publisher = publisher.map(str::parse).transpose()?;
        let package = package.parse()?;
        if versions == "latest" {
            return Ok(Self { publisher, package, versions: None });
        }

        let versions = versions.strip_prefix('v').unwrap_or(versions).parse::<semver::Comparator>().ok();
        // Upper bounds would need a solver.
        let versions =
            versions.filter(|v| v.op == semver::Op::Caret || (v.op == semver::Op::Exact && v.patch.is_some()));
        Ok(Self { publisher, package, versions: Some(versions.ok_or(ParseError::Version)?) })
    }
}

impl fmt::Display for Spec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.publisher.iter().try_for_each(|publisher| write!(f, "{publisher}/"))?;
        write!(f, "{}", self.package)?;
        self.versions.iter().try_for_each(|versions| write!(f, "@{}", format!("{versions}").trim_start_matches('^')))
    }
}
