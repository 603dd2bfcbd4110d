//! The name under which peers look for each other.

use alloc::{format, string::String};
use core::str::FromStr;

/// Maximum length of a label (RFC 1035, section 2.3.4).
const MAX_LABEL_LEN: usize = 63;
/// Maximum length of a service. A name has at most 253 bytes, and an instance of go or py puts 64 in front.
const MAX_LEN: usize = 189;

/// The DNS name of a service. Peers find each other only if they use the same. Default: `_p2p._udp.local`.
///
/// Parsing appends `.local` as go-libp2p does, unless the name ends with that or with a dot.
///
/// So a `serviceTag` of js-libp2p that does not end in `.local` needs a final dot.
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(alias("serviceTag", "ServiceName"))]
pub struct Service(pub(super) String);

/// A text is not the name of a [`Service`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("an mDNS service has at most {MAX_LEN} bytes, and 1 to {MAX_LABEL_LEN} between two dots")]
#[non_exhaustive]
pub struct InvalidService;

impl Default for Service {
    fn default() -> Self {
        Self("_p2p._udp.local".into())
    }
}

impl FromStr for Service {
    type Err = InvalidService;

    fn from_str(text: &str) -> Result<Self, InvalidService> {
        let name = match text.strip_suffix('.') {
            Some(absolute) => absolute.into(),
            None => format!("{}.local", text.strip_suffix(".local").unwrap_or(text)),
        };
        let is_valid = name.len() <= MAX_LEN && name.split('.').all(|label| (1..=MAX_LABEL_LEN).contains(&label.len()));
        is_valid.then_some(Self(name)).ok_or(InvalidService)
    }
}
