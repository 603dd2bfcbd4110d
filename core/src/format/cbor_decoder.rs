//! Maps CBOR to serde's data model. `cbor4ii` parses the items.
//!
//! That crate's own mapping takes only the form that it writes. Other libraries choose the width of a float, write null
//! for "no value", and have one type for all bytes.

use alloc::borrow::Cow;

use cbor4ii::{
    core::{
        dec::{self, Decode, Read},
        major, marker, types,
    },
    serde::{DecodeError, Deserializer as Strict},
};
use serde::de::{
    self, DeserializeSeed, Deserializer, Error as _, IgnoredAny, Unexpected, Visitor, value::SeqDeserializer,
};

use super::cbor::{Marker, Reader};

type Error = DecodeError<Marker>;

/// The tag of a list that is a set, as Python writes it.
const SET_TAG: &[u8] = &[0xd9, 0x01, 0x02];
/// Precedes a number of one byte. Lower numbers stand for themselves.
const ONE_BYTE: u8 = 0x18;

pub(super) struct Decoder<'de>(pub(super) Reader<'de>);

impl<'de> Decoder<'de> {
    /// The first byte of the next item. At the end of the input, it is one that begins no item.
    #[inline]
    fn peek(&self) -> u8 {
        self.0.rest.first().copied().unwrap_or(marker::BREAK)
    }

    #[inline]
    fn major(&self) -> u8 {
        dec::if_major(self.peek())
    }

    fn take_null(&mut self) -> bool {
        let is_null = matches!(self.peek(), marker::NULL | marker::UNDEFINED);
        self.0.advance(is_null.into());
        is_null
    }

    /// Takes a number of one byte. A `Vec<u8>` has one for each element, and `cbor4ii` takes several times as long.
    #[inline]
    fn take_byte(&mut self) -> Option<u8> {
        let ([byte @ ..ONE_BYTE, rest @ ..] | [ONE_BYTE, byte, rest @ ..]) = self.0.rest else { return None };
        self.0.rest = rest;
        Some(*byte)
    }

    /// Passes over one item.
    fn skip(&mut self) -> Result<(), Error> {
        let (len, has_keys) = match self.major() {
            major::ARRAY => (types::Array::len(&mut self.0)?, false),
            major::MAP => (types::Map::len(&mut self.0)?, true),
            _ => return Strict::new(&mut self.0).deserialize_ignored_any(IgnoredAny).map(drop),
        };
        self.items(len, |items| {
            while items.advance()? {
                if has_keys {
                    items.decoder.skip()?;
                }
                if items.decoder.0.levels_left == 0 || items.decoder.take_byte().is_none() {
                    items.decoder.skip()?;
                }
            }
            Ok(())
        })
    }

    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T, Error>) -> Result<T, Error> {
        if !self.0.step_in() {
            return Err(Error::custom("recursion limit exceeded"));
        }
        let value = read(self);
        self.0.step_out();
        value
    }

    /// Passes the `len` items of a list or map to `visit`, which must take them all.
    fn items<T>(
        &mut self,
        len: Option<usize>,
        visit: impl FnOnce(&mut Items<'_, 'de>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.nested(|decoder| {
            let mut items = Items { decoder, left: len };
            let value = visit(&mut items)?;
            if items.advance()? { Err(Error::custom("a list or map has too many elements")) } else { Ok(value) }
        })
    }

    /// Reads a number of any width. JavaScript writes a float without a fraction as an integer.
    fn float(&mut self) -> Result<f64, Error> {
        match self.peek() {
            marker::F16 => Ok(from_half(types::F16::decode(&mut self.0)?.0)),
            marker::F32 => Ok(f32::decode(&mut self.0)?.into()),
            _ if matches!(self.major(), major::UNSIGNED | major::NEGATIVE) => from_integer(i128::decode(&mut self.0)?),
            _ => Ok(f64::decode(&mut self.0)?),
        }
    }
}

#[allow(clippy::cast_precision_loss, clippy::cast_possible_truncation, reason = "the result is compared")]
fn from_integer(integer: i128) -> Result<f64, Error> {
    let float = integer as f64;
    if float as i128 == integer { Ok(float) } else { Err(Error::custom("an integer does not fit into a float")) }
}

/// Converts IEEE 754's binary16, which has 5 bits of exponent and 10 of fraction.
#[allow(clippy::float_arithmetic, reason = "scaling by a power of two is exact on every platform")]
fn from_half(bits: u16) -> f64 {
    let exponent = (bits >> 10) & 0x1f;
    let fraction = bits & 0x3ff;
    let magnitude = match (exponent, fraction) {
        (0, _) => f64::from(fraction) / f64::from(1 << 24),
        (0x1f, 0) => f64::INFINITY,
        (0x1f, _) => f64::NAN,
        _ => f64::from(fraction | 0x400) * f64::from(2_u32.pow(exponent.into())) / f64::from(1 << 25),
    };
    if bits & 0x8000 == 0 { magnitude } else { -magnitude }
}

macro_rules! strict {
    ($($method:ident)*) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            Strict::new(&mut self.0).$method(visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Decoder<'de> {
    type Error = Error;

    strict! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
        deserialize_bool deserialize_char deserialize_str deserialize_string
        deserialize_identifier
    }

    #[inline]
    fn deserialize_u8<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.take_byte() {
            Some(byte) => visitor.visit_u8(byte),
            None => Strict::new(&mut self.0).deserialize_u8(visitor),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.skip()?;
        visitor.visit_unit()
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.major() {
            major::ARRAY => self.deserialize_seq(visitor),
            major::MAP => self.deserialize_map(visitor),
            major::TAG if self.0.rest.starts_with(SET_TAG) => self.deserialize_seq(visitor),
            major::SIMPLE if self.peek() == marker::F16 => self.deserialize_f64(visitor),
            _ => Strict::new(&mut self.0).deserialize_any(visitor),
        }
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.peek() == marker::F32 {
            return visitor.visit_f32(f32::decode(&mut self.0)?);
        }

        let wide = self.float()?;
        #[allow(clippy::cast_possible_truncation, reason = "the type asks for the nearest f32")]
        let narrow = wide as f32;
        if narrow.is_infinite() && wide.is_finite() {
            return Err(Error::custom("a number does not fit into f32"));
        }
        visitor.visit_f32(narrow)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_f64(self.float()?)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.major() == major::ARRAY {
            return self.deserialize_seq(visitor);
        }
        Strict::new(&mut self.0).deserialize_bytes(visitor)
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.take_null() { visitor.visit_none() } else { self.nested(|decoder| visitor.visit_some(decoder)) }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.take_null() { visitor.visit_unit() } else { Strict::new(&mut self.0).deserialize_unit(visitor) }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.major() == major::BYTES {
            let types::Bytes::<Cow<'_, [u8]>>(bytes) = Decode::decode(&mut self.0)?;
            return SeqDeserializer::new(bytes.iter().copied().map(Byte)).deserialize_any(visitor);
        }

        self.0.rest = self.0.rest.strip_prefix(SET_TAG).unwrap_or(self.0.rest);
        let len = types::Array::len(&mut self.0)?;
        self.items(len, |items| visitor.visit_seq(items))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(self, _: &str, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let len = types::Map::len(&mut self.0)?;
        self.items(len, |items| visitor.visit_map(items))
    }

    fn deserialize_struct<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        self.deserialize_map(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        match self.major() {
            major::STRING => visitor.visit_enum(Variant { decoder: self, has_value: false }),
            major::MAP => {
                let len = types::Map::len(&mut self.0)?;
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
        if self.left.is_none() && dec::is_break(&mut self.decoder.0)? {
            self.left = Some(0);
        }
        let has_next = self.left != Some(0);
        self.left = self.left.map(|left| left.saturating_sub(1));
        Ok(has_next)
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
