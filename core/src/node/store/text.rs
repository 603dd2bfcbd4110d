//! Text forms for serde, and the binary forms that rust-libp2p expects in CBOR.

use alloc::string::String;
use core::{fmt, marker::PhantomData, str::FromStr};

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{Error, Visitor},
};

use crate::{Multiaddr, PeerId, ProtocolId, node::Prefix};

/// Deserializes a type that is a string in every format.
struct TextVisitor<T>(PhantomData<T>);

impl<T: FromStr<Err: fmt::Display>> Visitor<'_> for TextVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("text")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        text.parse().map_err(E::custom)
    }
}

macro_rules! text_form {
    ($($type:ty),*) => {$(
        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_str(TextVisitor(PhantomData))
            }
        }
    )*};
}

text_form!(Prefix, ProtocolId);
#[cfg(not(feature = "typed"))]
text_form!(PeerId, Multiaddr);

/// Types that are bytes in [`Format::Cbor`](crate::Format::Cbor). Other formats get text, which stored data relies on.
#[cfg(feature = "typed")]
mod binary {
    use super::*;
    use crate::format::cbor;

    struct EitherVisitor<T>(PhantomData<T>);

    macro_rules! binary_form {
        ($($type:ty: $name:literal),*) => {$(
            impl Serialize for $type {
                fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                    if cbor::is_own_error::<S::Error>() {
                        serializer.serialize_bytes(self.as_bytes())
                    } else {
                        serializer.collect_str(self)
                    }
                }
            }

            impl<'de> Deserialize<'de> for $type {
                fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                    let visitor = EitherVisitor::<Self>(PhantomData);
                    if cbor::is_own_error::<D::Error>() {
                        deserializer.deserialize_any(visitor)
                    } else {
                        deserializer.deserialize_str(visitor)
                    }
                }
            }

            impl Visitor<'_> for EitherVisitor<$type> {
                type Value = $type;

                fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                    f.write_str($name)
                }

                fn visit_str<E: Error>(self, text: &str) -> Result<$type, E> {
                    text.parse().map_err(E::custom)
                }

                fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<$type, E> {
                    <$type>::from_bytes(bytes).map_err(E::custom)
                }
            }
        )*};
    }

    binary_form!(PeerId: "a peer id", Multiaddr: "a multiaddress");
}

/// Serializes metadata values as base64url, because they can hold arbitrary bytes.
pub(crate) mod metadata {
    use alloc::{collections::BTreeMap, vec::Vec};

    use super::*;
    use crate::multiaddr::base64url;

    pub(crate) fn serialize<S: Serializer>(
        metadata: &BTreeMap<String, Vec<u8>>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_map(metadata.iter().map(|(key, value)| (key, Base64(value))))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<BTreeMap<String, Vec<u8>>, D::Error> {
        let encoded = BTreeMap::<String, String>::deserialize(deserializer)?;
        encoded
            .into_iter()
            .map(|(key, text)| {
                let mut value = Vec::new();
                base64url::decode(&text, &mut value).ok_or_else(|| D::Error::custom("metadata is not base64url"))?;
                Ok((key, value))
            })
            .collect()
    }

    struct Base64<'a>(&'a [u8]);

    impl fmt::Display for Base64<'_> {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            base64url::encode(self.0, f)
        }
    }

    impl Serialize for Base64<'_> {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.collect_str(self)
        }
    }
}
