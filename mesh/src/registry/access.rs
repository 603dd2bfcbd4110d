//! Who can read a registry.

use alloc::{format, string::String};
use core::{fmt, str::FromStr};

use septa_core::{
    Identity,
    group::{Group, InvalidKey, Key},
};

/// The first line of the stored form.
const HEADER: &str = "septa registry access 1\n";
const PUBLIC: &str = "public";

/// Who can read a registry. All its followers must use the same value.
///
/// As text, it is `public` or the read key in hexadecimal digits.
#[derive(Clone, Debug)]
pub enum Access {
    /// Every peer that knows the owner's peer id, which is no secret.
    Public,
    /// Only the peers that have this key.
    ReadKey(Key),
}

impl Access {
    /// Returns the read key that a registry has unless its owner chooses another one.
    ///
    /// It is derived from the private key, so an owner who restores only that can catch up with the followers.
    pub fn of_owner(owner: &Identity) -> Self {
        Self::ReadKey(Key::from_bytes(blake3::derive_key("septa registry read key v1", &owner.to_protobuf())))
    }

    /// The group whose [`Gate`](septa_core::group::Gate) closes the registry's [`Follower`](super::Follower).
    pub fn group(&self) -> Option<Group> {
        match self {
            Self::Public => None,
            Self::ReadKey(key) => Some(Group::new("septa-registry", key.clone())),
        }
    }

    /// Returns the stored form.
    pub fn encode(&self) -> String {
        format!("{HEADER}{self}\n")
    }

    /// Reads the stored form. `None` if it is damaged or of a later version.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        str::from_utf8(bytes).ok()?.strip_prefix(HEADER)?.parse().ok()
    }
}

impl fmt::Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Public => f.write_str(PUBLIC),
            Self::ReadKey(key) => f.write_str(&key.to_hex()),
        }
    }
}

impl FromStr for Access {
    type Err = InvalidKey;

    fn from_str(text: &str) -> Result<Self, InvalidKey> {
        if text.trim() == PUBLIC { Ok(Self::Public) } else { text.parse().map(Self::ReadKey) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_is_read_and_written() {
        let sample = include_str!("tests/access-1.txt");
        let access = Access::decode(sample.as_bytes()).unwrap();
        assert!(access.group().is_some());
        assert_eq!(access.encode(), sample);

        assert!(Access::decode(Access::Public.encode().as_bytes()).unwrap().group().is_none());
        for damaged in ["", HEADER, &sample[..50], "septa registry access 2\npublic\n"] {
            assert!(Access::decode(damaged.as_bytes()).is_none(), "{damaged}");
        }
    }
}
