//! Reads a tree as a type, and collects what the type's errors reveal about it.

use alloc::{
    string::{String, ToString},
    vec::Vec,
};
use core::{cell::RefCell, fmt::Display};

use serde::de::{
    self, Deserializer, Expected, IntoDeserializer, Unexpected, Visitor,
    value::{MapAccessDeserializer, MapDeserializer, SeqDeserializer, StrDeserializer},
};

use super::node::Tree;

/// Each newtype around a field unwraps one layer of a [`Hole`].
const HOLE_LAYERS: usize = 6;

pub(crate) type Names = &'static [&'static str];

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Hint {
    /// The type has come to a hole, and expects this in its place.
    Expected(String),
    MissingField(&'static str),
    /// A list of this length was refused.
    Length(usize),
    Variants(Names),
    Other,
}

std::thread_local! {
    // An untagged enum drops the errors of its variants, so they are recorded when they are made.
    static HINTS: RefCell<Option<Vec<Hint>>> = const { RefCell::new(None) };
}

/// Returns the result of `read`, and a hint for each error that was made meanwhile.
pub(crate) fn with_hints<T>(read: impl FnOnce() -> T) -> (T, Vec<Hint>) {
    HINTS.set(Some(Vec::new()));
    let result = read();
    (result, HINTS.take().unwrap_or_default())
}

#[derive(Debug, thiserror::Error)]
#[error("the type refuses the value")]
pub(crate) struct Refusal;

fn refuse(hint: Hint) -> Refusal {
    HINTS.with_borrow_mut(|hints| {
        if let Some(hints) = hints {
            hints.push(hint);
        }
    });
    Refusal
}

impl de::Error for Refusal {
    fn custom<T: Display>(_: T) -> Self {
        refuse(Hint::Other)
    }

    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        refuse(if found == Unexpected::NewtypeStruct { Hint::Expected(expected.to_string()) } else { Hint::Other })
    }

    fn invalid_length(len: usize, _: &dyn Expected) -> Self {
        refuse(Hint::Length(len))
    }

    fn unknown_variant(_: &str, variants: Names) -> Self {
        refuse(Hint::Variants(variants))
    }

    fn missing_field(field: &'static str) -> Self {
        refuse(Hint::MissingField(field))
    }
}

fn entries(children: &[Tree]) -> MapDeserializer<'_, impl Iterator<Item = (&Tree, &Tree)>, Refusal> {
    let entries = children.as_chunks().0.iter().map(|[key, value]| (key, value));
    MapDeserializer::new(entries.filter(|(_, value)| !matches!(value, Tree::Absent)))
}

impl<'de> Deserializer<'de> for &'de Tree {
    type Error = Refusal;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refusal> {
        match self {
            Tree::Hole => Hole(HOLE_LAYERS).deserialize_any(visitor),
            Tree::Absent | Tree::Null => visitor.visit_unit(),
            Tree::Bool(flag) => visitor.visit_bool(*flag),
            Tree::Unsigned(wide) => match u64::try_from(*wide) {
                Ok(number) => visitor.visit_u64(number),
                Err(_) => visitor.visit_u128(*wide),
            },
            Tree::Negative(wide) => match i64::try_from(*wide) {
                Ok(number) => visitor.visit_i64(number),
                Err(_) => visitor.visit_i128(*wide),
            },
            Tree::Float(number) => visitor.visit_f64(*number),
            Tree::Name(name) => visitor.visit_borrowed_str(name),
            Tree::Text(text) => visitor.visit_borrowed_str(text),
            Tree::Bytes(bytes) => visitor.visit_borrowed_bytes(bytes),
            Tree::List(items) => SeqDeserializer::new(items.iter()).deserialize_any(visitor),
            Tree::Map(children) => visitor.visit_map(entries(children)),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refusal> {
        if matches!(self, Tree::Null) { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Refusal> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refusal> {
        match self {
            Tree::Bytes(bytes) => SeqDeserializer::new(bytes.iter().copied()).deserialize_any(visitor),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, variants: Names, visitor: V) -> Result<V::Value, Refusal> {
        match (self, self.label()) {
            (_, None) => self.deserialize_any(visitor),
            // An enum with `#[serde(other)]` would accept the name, and not reveal its variants.
            (_, Some(name)) if !variants.contains(&name) => Err(refuse(Hint::Variants(variants))),
            (Tree::Map(children), _) => visitor.visit_enum(MapAccessDeserializer::new(entries(children))),
            (_, Some(name)) => visitor.visit_enum(StrDeserializer::new(name)),
        }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct
        tuple tuple_struct map struct identifier ignored_any
    }
}

impl<'de> IntoDeserializer<'de, Refusal> for &'de Tree {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// Nested newtypes. They pass through serde's buffer for tagged enums, and no other node causes the same error.
struct Hole(usize);

impl<'de> Deserializer<'de> for Hole {
    type Error = Refusal;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refusal> {
        match self.0 {
            0 => visitor.visit_unit(),
            layers => visitor.visit_newtype_struct(Self(layers - 1)),
        }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}
