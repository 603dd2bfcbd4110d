//! Maps CBOR to serde's data model. `cbor4ii` parses the items.
//!
//! That crate's own mapping takes only the form that it writes. Other libraries choose the width of a number, write null
//! for "no value", have one type for all bytes, and put tags on their language's types.

use alloc::borrow::Cow;
use core::iter;

use cbor4ii::{
    core::{
        dec::{self, Decode, Read},
        major, marker, types,
    },
    serde::{DecodeError, Deserializer as Strict},
};
use serde::de::{
    self, Deserialize as _, DeserializeSeed, Deserializer, Error as _, IgnoredAny, Unexpected, Visitor,
    value::SeqDeserializer,
};

use super::{
    cbor::{Error, MAX_DEPTH, Reader},
    cbor_number::{Element, Number},
};

/// The tags that only name a type of the writer's language, each with the major types that it can precede. Their content
/// is the value. Any other tag can change what its content means, such as a decimal's, and is refused.
const PLAIN_TAGS: &[(u64, &[u8])] = &[
    (0, &[major::STRING]),                                   // A time, as in RFC 3339.
    (1, &[major::UNSIGNED, major::NEGATIVE, major::SIMPLE]), // A time, in seconds since 1970.
    (32, &[major::STRING]),                                  // A URL.
    (37, &[major::BYTES]),                                   // A UUID.
    (52, &[major::BYTES]),                                   // An IPv4 address.
    (54, &[major::BYTES]),                                   // An IPv6 address.
    (64, &[major::BYTES]),                                   // A `Uint8Array`.
    (68, &[major::BYTES]),                                   // A `Uint8ClampedArray`.
    (258, &[major::ARRAY]),                                  // A set.
    (259, &[major::MAP]),                                    // A `Map`.
    (260, &[major::BYTES]),                                  // A network address.
    (1004, &[major::STRING]),                                // A date, as in RFC 3339.
];
/// Precedes a tag of one byte.
const SHORT_TAG: u8 = 0xd8;
/// Precedes a number of one byte. Lower numbers stand for themselves.
const ONE_BYTE: u8 = 0x18;

pub(super) struct Decoder<'de> {
    reader: Reader<'de>,
    /// How many more items all lists and maps together can declare. Each item takes at least a byte. Without this limit,
    /// a few bytes could make serde reserve 1 MiB at each level.
    items_left: usize,
    /// How many more `Option`s can nest. They take no input, so the reader's levels do not bound them.
    options_left: usize,
}

impl<'de> Decoder<'de> {
    pub(super) fn new(bytes: &'de [u8]) -> Self {
        let reader = Reader { rest: bytes, levels_left: MAX_DEPTH };
        Self { reader, items_left: bytes.len(), options_left: MAX_DEPTH }
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.reader.rest.is_empty()
    }

    /// The first byte of the next item. At the end of the input, it is one that begins no item.
    #[inline]
    fn peek(&self) -> u8 {
        self.reader.rest.first().copied().unwrap_or(marker::BREAK)
    }

    #[inline]
    fn major(&self) -> u8 {
        dec::if_major(self.peek())
    }

    fn take_null(&mut self) -> bool {
        let is_null = matches!(self.peek(), marker::NULL | marker::UNDEFINED);
        self.reader.advance(is_null.into());
        is_null
    }

    /// Takes a number of one byte. A `Vec<u8>` has one for each element, and `cbor4ii` takes several times as long.
    #[inline]
    fn take_byte(&mut self) -> Option<u8> {
        let ([byte @ ..ONE_BYTE, rest @ ..] | [ONE_BYTE, byte, rest @ ..]) = self.reader.rest else { return None };
        self.reader.rest = rest;
        Some(*byte)
    }

    /// Reads a `u8` in any other form. It is out of line, so that the loop over a `Vec<u8>` stays small.
    #[cold]
    fn wide_byte(&mut self) -> Result<u8, Error> {
        self.skip_plain_tag();
        u8::deserialize(Number::read(&mut self.reader, &"u8")?)
    }

    /// Passes over one item.
    fn skip(&mut self) -> Result<(), Error> {
        let (len, has_keys) = match self.major() {
            major::ARRAY => (types::Array::len(&mut self.reader)?, false),
            major::MAP => (types::Map::len(&mut self.reader)?, true),
            _ => return Strict::new(&mut self.reader).deserialize_ignored_any(IgnoredAny).map(drop),
        };
        self.items(len, |items| {
            while items.advance()? {
                if has_keys {
                    items.decoder.skip()?;
                }
                if items.decoder.take_byte().is_none() {
                    items.decoder.skip()?;
                }
            }
            Ok(())
        })
    }

    /// Passes the `len` items of a list or map to `visit`, which must take them all.
    fn items<T>(
        &mut self,
        len: Option<usize>,
        visit: impl FnOnce(&mut Items<'_, 'de>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let left = self.items_left.checked_sub(len.unwrap_or(0));
        self.items_left = left.ok_or_else(|| Error::custom("the input ends inside a value"))?;

        // The items are a level too.
        let is_empty = len.map_or(self.peek() == marker::BREAK, |len| len == 0);
        if (self.reader.levels_left == 1 && !is_empty) || !self.reader.step_in() {
            return Err(too_deep());
        }
        let mut items = Items { decoder: self, left: len };
        let value = visit(&mut items).and_then(|value| items.end().map(|()| value));
        self.reader.step_out();
        value
    }

    /// Passes over a tag of [`PLAIN_TAGS`].
    #[inline]
    fn skip_plain_tag(&mut self) {
        if self.major() == major::TAG
            && let Some(content) = plain_content(self.reader.rest)
        {
            self.reader.rest = content;
        }
    }

    /// Returns the type of the elements if a typed array comes next.
    fn typed_array(&self) -> Option<Element> {
        let [SHORT_TAG, tag, ..] = self.reader.rest else { return None };
        Element::of_tag(*tag)
    }

    fn visit_typed_array<V: Visitor<'de>>(&mut self, element: Element, visitor: V) -> Result<V::Value, Error> {
        types::Tag::tag(&mut self.reader)?;
        let types::Bytes::<Cow<'_, [u8]>>(bytes) = Decode::decode(&mut self.reader)?;
        let mut rest = &*bytes;
        let value = SeqDeserializer::new(iter::from_fn(|| element.take(&mut rest))).deserialize_any(visitor)?;
        if rest.is_empty() { Ok(value) } else { Err(Error::custom("a typed array ends inside an element")) }
    }
}

/// Returns the input after its first tag, if that is one of [`PLAIN_TAGS`].
#[cold]
fn plain_content(input: &[u8]) -> Option<&[u8]> {
    let mut reader = Reader { rest: input, levels_left: 0 };
    let tag = types::Tag::tag(&mut reader).ok()?;
    let (_, majors) = PLAIN_TAGS.iter().find(|(plain, _)| *plain == tag)?;
    majors.contains(&dec::if_major(*reader.rest.first()?)).then_some(reader.rest)
}

fn too_deep() -> Error {
    Error::custom("recursion limit exceeded")
}

macro_rules! strict {
    ($($method:ident)*) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.skip_plain_tag();
            Strict::new(&mut self.reader).$method(visitor)
        }
    )*};
}

macro_rules! numbers {
    ($($method:ident $name:literal,)*) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.skip_plain_tag();
            Number::read(&mut self.reader, &$name)?.$method(visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Decoder<'de> {
    type Error = Error;

    strict! {
        deserialize_bool deserialize_char deserialize_str deserialize_string deserialize_identifier
    }

    numbers! {
        deserialize_i8 "i8",
        deserialize_i16 "i16",
        deserialize_i32 "i32",
        deserialize_i64 "i64",
        deserialize_i128 "i128",
        deserialize_u16 "u16",
        deserialize_u32 "u32",
        deserialize_u64 "u64",
        deserialize_u128 "u128",
        deserialize_f64 "f64",
    }

    #[inline]
    fn deserialize_u8<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.take_byte() {
            Some(byte) => visitor.visit_u8(byte),
            None => visitor.visit_u8(self.wide_byte()?),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.skip()?;
        visitor.visit_unit()
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.skip_plain_tag();
        match self.major() {
            major::ARRAY => self.deserialize_seq(visitor),
            major::MAP => self.deserialize_map(visitor),
            major::TAG if self.typed_array().is_some() => self.deserialize_seq(visitor),
            major::SIMPLE if self.peek() == marker::F16 => self.deserialize_f64(visitor),
            _ => Strict::new(&mut self.reader).deserialize_any(visitor),
        }
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        // A cast could change the bits of a NaN.
        if self.peek() == marker::F32 {
            return visitor.visit_f32(f32::decode(&mut self.reader)?);
        }
        self.skip_plain_tag();
        Number::read(&mut self.reader, &"f32")?.deserialize_f32(visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.skip_plain_tag();
        if self.major() == major::ARRAY {
            return self.deserialize_seq(visitor);
        }
        Strict::new(&mut self.reader).deserialize_bytes(visitor)
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.take_null() {
            return visitor.visit_none();
        }

        let before = self.options_left;
        self.options_left = before.checked_sub(1).ok_or_else(too_deep)?;
        let value = visitor.visit_some(&mut *self);
        self.options_left = before;
        value
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.take_null() { visitor.visit_unit() } else { Strict::new(&mut self.reader).deserialize_unit(visitor) }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.skip_plain_tag();
        if let Some(element) = self.typed_array() {
            return self.visit_typed_array(element, visitor);
        }
        if self.major() == major::BYTES {
            let types::Bytes::<Cow<'_, [u8]>>(bytes) = Decode::decode(&mut self.reader)?;
            return SeqDeserializer::new(bytes.iter().copied().map(Byte)).deserialize_any(visitor);
        }

        let len = types::Array::len(&mut self.reader)?;
        self.items(len, |items| visitor.visit_seq(items))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(self, _: &str, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.skip_plain_tag();
        let len = types::Map::len(&mut self.reader)?;
        self.items(len, |items| visitor.visit_map(items))
    }

    fn deserialize_struct<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        self.deserialize_map(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        self.skip_plain_tag();
        match self.major() {
            major::STRING => visitor.visit_enum(Variant { decoder: self, has_value: false }),
            major::MAP => {
                let len = types::Map::len(&mut self.reader)?;
                self.items(len, |items| {
                    if !items.advance()? {
                        return Err(Error::custom("expected enum, found an empty map"));
                    }
                    visitor.visit_enum(Variant { decoder: items.decoder, has_value: true })
                })
            }
            _ => Err(DecodeError::Core(dec::Error::Mismatch { name: &"enum", found: self.peek() })),
        }
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

/// An element of a byte string. No other type than `u8` takes it, since the bytes may be packed numbers.
struct Byte(u8);

impl<'de> Deserializer<'de> for Byte {
    type Error = Error;

    fn deserialize_u8<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_u8(self.0)
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(Error::custom("expected a list, found bytes"))
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct newtype_struct
        seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

impl de::IntoDeserializer<'_, Error> for Byte {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// The elements of a list, or the entries of a map.
struct Items<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    /// `None` if a break ends them.
    left: Option<usize>,
}

impl Items<'_, '_> {
    /// Counts the next item, and returns false if there is none.
    #[inline]
    fn advance(&mut self) -> Result<bool, Error> {
        match &mut self.left {
            Some(0) => Ok(false),
            Some(left) => {
                *left = left.saturating_sub(1);
                Ok(true)
            }
            None => self.advance_to_break(),
        }
    }

    #[cold]
    fn advance_to_break(&mut self) -> Result<bool, Error> {
        let is_break = dec::is_break(&mut self.decoder.reader)?;
        if is_break {
            self.left = Some(0);
        }
        Ok(!is_break)
    }

    fn end(&mut self) -> Result<(), Error> {
        if self.advance()? { Err(Error::custom("a list or map has too many elements")) } else { Ok(()) }
    }
}

impl<'de> de::SeqAccess<'de> for Items<'_, 'de> {
    type Error = Error;

    #[inline]
    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Error> {
        if self.advance()? { seed.deserialize(&mut *self.decoder).map(Some) } else { Ok(None) }
    }

    fn size_hint(&self) -> Option<usize> {
        self.left
    }
}

impl<'de> de::MapAccess<'de> for Items<'_, 'de> {
    type Error = Error;

    fn next_key_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Error> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(&mut *self.decoder)
    }

    fn size_hint(&self) -> Option<usize> {
        self.left
    }
}

/// The name of a variant, alone or as the only key of a map.
struct Variant<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    has_value: bool,
}

impl<'a, 'de> Variant<'a, 'de> {
    fn value(self) -> Result<&'a mut Decoder<'de>, Error> {
        if !self.has_value {
            return Err(Error::invalid_type(Unexpected::UnitVariant, &"a variant with a value"));
        }
        Ok(self.decoder)
    }
}

impl<'de> de::EnumAccess<'de> for Variant<'_, 'de> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<(T::Value, Self), Error> {
        Ok((seed.deserialize(&mut *self.decoder)?, self))
    }
}

impl<'de> de::VariantAccess<'de> for Variant<'_, 'de> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        if self.has_value {
            self.decoder.deserialize_unit(IgnoredAny)?;
        }
        Ok(())
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self.value()?)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.value()?.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        self.value()?.deserialize_map(visitor)
    }
}
