//! Makes a value of any type: a deserializer that invents whatever the type asks for.

use alloc::string::ToString;

use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error as _, Expected, MapAccess, SeqAccess, VariantAccess, Visitor,
    value::{Error, StrDeserializer},
};

use super::{choices::Choices, texts::ADDRESSES, tree::Names};
use crate::testing::{fuzz::scripted_node::PEERS, swarm::peer_id};

/// Ends a recursive type whose choices never lead to a leaf.
const MAX_DEPTH: usize = 32;
/// Ends a recursive type that branches at every level.
const MAX_PARTS: usize = 10_000;

pub(super) struct Generator<'a> {
    choices: Choices<'a>,
    depth: usize,
    parts: usize,
}

impl<'a> Generator<'a> {
    pub(super) fn new(choices: Choices<'a>) -> Self {
        Self { choices, depth: 0, parts: 0 }
    }

    fn nested<'de, S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        if self.depth == MAX_DEPTH || self.parts == MAX_PARTS {
            return Err(Error::custom("too large"));
        }
        self.parts += 1;
        self.depth += 1;
        let value = seed.deserialize(&mut *self);
        self.depth -= 1;
        value
    }
}

/// Implements the methods that pass one chosen value to the visitor.
macro_rules! leaves {
    ($choices:ident; $($method:ident => $visit:ident($value:expr),)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            let $choices = &mut self.choices;
            visitor.$visit($value)
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Generator<'_> {
    type Error = Error;

    leaves! { choices;
        deserialize_bool => visit_bool(choices.input.bool()),
        deserialize_i8 => visit_i8(choices.integer(i8::MAX as u128) as i8),
        deserialize_i16 => visit_i16(choices.integer(i16::MAX as u128) as i16),
        deserialize_i32 => visit_i32(choices.integer(i32::MAX as u128) as i32),
        deserialize_i64 => visit_i64(choices.integer(i64::MAX as u128) as i64),
        deserialize_i128 => visit_i128(choices.integer(i128::MAX as u128) as i128),
        deserialize_u8 => visit_u8(choices.integer(u8::MAX.into()) as u8),
        deserialize_u16 => visit_u16(choices.integer(u16::MAX.into()) as u16),
        deserialize_u32 => visit_u32(choices.integer(u32::MAX.into()) as u32),
        deserialize_u64 => visit_u64(choices.integer(u64::MAX.into()) as u64),
        deserialize_u128 => visit_u128(choices.integer(u128::MAX)),
        deserialize_f32 => visit_f32(choices.float() as f32),
        deserialize_f64 => visit_f64(choices.float()),
        deserialize_char => visit_char(choices.text().chars().next().unwrap_or('a')),
        deserialize_string => visit_string(choices.text()),
        deserialize_identifier => visit_string(choices.text()),
        deserialize_bytes => visit_byte_buf(choices.bytes()),
        deserialize_byte_buf => visit_byte_buf(choices.bytes()),
        deserialize_ignored_any => visit_bool(choices.input.bool()),
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.choices.input.below(7) {
            0 => self.deserialize_i64(visitor),
            1 => self.deserialize_string(visitor),
            2 => self.deserialize_bool(visitor),
            3 => self.deserialize_f64(visitor),
            4 => self.deserialize_seq(visitor),
            5 => self.deserialize_map(visitor),
            _ => self.deserialize_unit(visitor),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let expected: &dyn Expected = &visitor;
        match expected.to_string().as_str() {
            "a peer id" => visitor.visit_string(peer_id(self.choices.input.below(PEERS)).to_string()),
            "a multiaddress" => visitor.visit_str(self.choices.one_of(&ADDRESSES)),
            _ => self.deserialize_string(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.choices.input.below(3) == 0 { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(Items { left: self.choices.length(), generator: self })
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(Items { left: self.choices.length(), generator: self })
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(Items { left: len, generator: self })
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(self, _: &str, len: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_tuple(len, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(self, _: &str, fields: Names, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_tuple(fields.len(), visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, variants: Names, visitor: V) -> Result<V::Value, Error> {
        // The first variant can be recursive, so each level begins with another.
        let index = (self.choices.input.below(256) + self.depth) % variants.len().max(1);
        let name = variants.get(index).ok_or_else(|| Error::custom("no variant"))?;
        visitor.visit_enum(Variant { name, generator: self })
    }

    /// Types such as `IpAddr` then ask for numbers, and not for text that cannot be guessed.
    fn is_human_readable(&self) -> bool {
        false
    }
}

struct Items<'g, 'a> {
    left: usize,
    generator: &'g mut Generator<'a>,
}

impl<'de> SeqAccess<'de> for Items<'_, '_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        if self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;
        self.generator.nested(seed).map(Some)
    }
}

impl<'de> MapAccess<'de> for Items<'_, '_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        self.generator.nested(seed)
    }
}

struct Variant<'g, 'a> {
    name: &'static str,
    generator: &'g mut Generator<'a>,
}

impl<'de> EnumAccess<'de> for Variant<'_, '_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        let variant = seed.deserialize(StrDeserializer::<Error>::new(self.name))?;
        Ok((variant, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, '_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        self.generator.nested(seed)
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        self.generator.deserialize_tuple(len, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: Names, visitor: V) -> Result<V::Value, Error> {
        self.generator.deserialize_tuple(fields.len(), visitor)
    }
}
