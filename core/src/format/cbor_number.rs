//! Numbers in CBOR. Each library chooses its own width, and JavaScript has one type for integers and floats.
//!
//! So a number is taken for every type that holds it exactly. Only `f32` rounds, since that is what it asks for.

use alloc::format;

use cbor4ii::core::{
    dec::{self, Decode},
    major, marker, types,
};
use serde::de::{Deserializer, Error as _, IntoDeserializer, Visitor};

use super::cbor::{Error, Reader};

/// The first bytes of integers of any size (RFC 8949, section 3.4.3).
const BIG_UNSIGNED: u8 = 0xc2;
const BIG_NEGATIVE: u8 = 0xc3;

#[derive(Clone, Copy)]
pub(super) enum Number {
    Unsigned(u128),
    Signed(i128),
    Float(f64),
}

impl Number {
    /// Reads a number of any width. `expected` names the type in the error.
    #[inline]
    pub(super) fn read(reader: &mut Reader<'_>, expected: &'static &'static str) -> Result<Self, Error> {
        let first = reader.rest.first().copied().unwrap_or_default();
        Ok(match (dec::if_major(first), first) {
            (major::UNSIGNED, _) => Self::Unsigned(u64::decode(reader)?.into()),
            (_, BIG_UNSIGNED) => Self::Unsigned(u128::decode(reader)?),
            (major::NEGATIVE, _) | (_, BIG_NEGATIVE) => Self::Signed(i128::decode(reader)?),
            (_, marker::F16) => Self::Float(from_half(types::F16::decode(reader)?.0)),
            (_, marker::F32) => Self::Float(f32::decode(reader)?.into()),
            (_, marker::F64) => Self::Float(f64::decode(reader)?),
            _ => return Err(dec::Error::Mismatch { name: expected, found: first }.into()),
        })
    }

    #[inline]
    fn to_integer<T: TryFrom<u128> + TryFrom<i128>>(self, name: &str) -> Result<T, Error> {
        let integer = match self {
            Self::Unsigned(number) => T::try_from(number).ok(),
            Self::Signed(number) => T::try_from(number).ok(),
            Self::Float(float) => exact_integer(float).and_then(|number| T::try_from(number).ok()),
        };
        integer.ok_or_else(|| does_not_fit(name))
    }

    #[allow(clippy::cast_precision_loss, reason = "the result is compared")]
    fn to_float(self) -> Result<f64, Error> {
        if let Self::Float(float) = self {
            return Ok(float);
        }
        let integer: i128 = self.to_integer("a float")?;
        let float = integer as f64;
        if exact_integer(float) == Some(integer) { Ok(float) } else { Err(does_not_fit("a float")) }
    }
}

/// Returns `None` for a float that has a fraction, is not finite, or is too large.
#[allow(clippy::cast_precision_loss, clippy::cast_possible_truncation, clippy::float_cmp, reason = "it is compared")]
fn exact_integer(float: f64) -> Option<i128> {
    let integer = float as i128;
    // The cast saturates, and `i128::MAX` rounds to the first float that does not fit.
    (integer as f64 == float && integer != i128::MAX).then_some(integer)
}

#[cold]
fn does_not_fit(name: &str) -> Error {
    Error::custom(format!("a number does not fit into {name}"))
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

macro_rules! integers {
    ($($method:ident $visit:ident $name:literal,)*) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            visitor.$visit(self.to_integer($name)?)
        }
    )*};
}

impl<'de> Deserializer<'de> for Number {
    type Error = Error;

    integers! {
        deserialize_i8 visit_i8 "i8",
        deserialize_i16 visit_i16 "i16",
        deserialize_i32 visit_i32 "i32",
        deserialize_i64 visit_i64 "i64",
        deserialize_i128 visit_i128 "i128",
        deserialize_u8 visit_u8 "u8",
        deserialize_u16 visit_u16 "u16",
        deserialize_u32 visit_u32 "u32",
        deserialize_u64 visit_u64 "u64",
        deserialize_u128 visit_u128 "u128",
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let wide = self.to_float()?;
        #[allow(clippy::cast_possible_truncation, reason = "the type asks for the nearest f32")]
        let narrow = wide as f32;
        if narrow.is_infinite() && wide.is_finite() {
            return Err(does_not_fit("f32"));
        }
        visitor.visit_f32(narrow)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_f64(self.to_float()?)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    /// Only the elements of a typed array come here, and they have at most 64 bits.
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self {
            Self::Unsigned(_) => self.deserialize_u64(visitor),
            Self::Signed(_) => self.deserialize_i64(visitor),
            Self::Float(float) => visitor.visit_f64(float),
        }
    }

    serde::forward_to_deserialize_any! {
        bool char str string bytes byte_buf option unit unit_struct seq tuple tuple_struct map struct enum identifier
        ignored_any
    }
}

impl IntoDeserializer<'_, Error> for Number {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// The elements of a typed array, such as JavaScript's `Float32Array` (RFC 8746, section 2).
#[derive(Clone, Copy)]
pub(super) enum Element {
    U16,
    U32,
    U64,
    I8,
    I16,
    I32,
    I64,
    F32,
    F64,
}

impl Element {
    /// Knows only the little-endian tags, which are those that JavaScript writes.
    pub(super) fn of_tag(tag: u8) -> Option<Self> {
        Some(match tag {
            69 => Self::U16,
            70 => Self::U32,
            71 => Self::U64,
            72 => Self::I8,
            77 => Self::I16,
            78 => Self::I32,
            79 => Self::I64,
            85 => Self::F32,
            86 => Self::F64,
            _ => return None,
        })
    }

    /// Takes one element from the front. Returns `None` if too few bytes are left.
    pub(super) fn take(self, bytes: &mut &[u8]) -> Option<Number> {
        Some(match self {
            Self::U16 => Number::Unsigned(u16::from_le_bytes(take(bytes)?).into()),
            Self::U32 => Number::Unsigned(u32::from_le_bytes(take(bytes)?).into()),
            Self::U64 => Number::Unsigned(u64::from_le_bytes(take(bytes)?).into()),
            Self::I8 => Number::Signed(i8::from_le_bytes(take(bytes)?).into()),
            Self::I16 => Number::Signed(i16::from_le_bytes(take(bytes)?).into()),
            Self::I32 => Number::Signed(i32::from_le_bytes(take(bytes)?).into()),
            Self::I64 => Number::Signed(i64::from_le_bytes(take(bytes)?).into()),
            Self::F32 => Number::Float(f32::from_le_bytes(take(bytes)?).into()),
            Self::F64 => Number::Float(f64::from_le_bytes(take(bytes)?)),
        })
    }
}

fn take<const LEN: usize>(bytes: &mut &[u8]) -> Option<[u8; LEN]> {
    let (first, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*first)
}
