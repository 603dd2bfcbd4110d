//! Turns a value into a tree. Unlike JSON, it keeps NaN, 128 bits, bytes, any key, and the names of skipped fields.

use alloc::{vec, vec::Vec};
use core::cell::Cell;

use serde::{
    Serialize, Serializer,
    de::value::Error,
    ser::{
        SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple, SerializeTupleStruct,
        SerializeTupleVariant,
    },
};

use super::node::Tree;

/// Items of all lists and maps in a tree. Later ones are left out, so that a huge response costs little.
const MAX_ITEMS: usize = 2048;
/// Longer texts and byte strings are left out.
const MAX_LEN: usize = 8192;

type Name = &'static str;

impl Tree {
    pub(crate) fn of(value: &impl Serialize) -> Option<Self> {
        value.serialize(Writer { items: &Cell::new(0) }).ok()
    }
}

#[derive(Clone, Copy)]
struct Writer<'a> {
    items: &'a Cell<usize>,
}

macro_rules! leaves {
    ($($method:ident($($argument:tt: $type:ty),*) => $tree:expr,)*) => {$(
        fn $method(self, $($argument: $type),*) -> Result<Tree, Error> {
            Ok($tree)
        }
    )*};
}

macro_rules! branches {
    ($($method:ident($($argument:tt: $type:ty),*) => $variant:expr,)*) => {$(
        fn $method(self, $($argument: $type),*) -> Result<Branch<'a>, Error> {
            Ok(Branch { writer: self, variant: $variant, children: Vec::new() })
        }
    )*};
}

impl<'a> Serializer for Writer<'a> {
    type Ok = Tree;
    type Error = Error;
    type SerializeSeq = Branch<'a>;
    type SerializeTuple = Branch<'a>;
    type SerializeTupleStruct = Branch<'a>;
    type SerializeTupleVariant = Branch<'a>;
    type SerializeMap = Branch<'a>;
    type SerializeStruct = Branch<'a>;
    type SerializeStructVariant = Branch<'a>;

    leaves! {
        serialize_bool(flag: bool) => Tree::Bool(flag),
        serialize_i8(number: i8) => Tree::integer(number.into()),
        serialize_i16(number: i16) => Tree::integer(number.into()),
        serialize_i32(number: i32) => Tree::integer(number.into()),
        serialize_i64(number: i64) => Tree::integer(number.into()),
        serialize_i128(number: i128) => Tree::integer(number),
        serialize_u8(number: u8) => Tree::Unsigned(number.into()),
        serialize_u16(number: u16) => Tree::Unsigned(number.into()),
        serialize_u32(number: u32) => Tree::Unsigned(number.into()),
        serialize_u64(number: u64) => Tree::Unsigned(number.into()),
        serialize_u128(number: u128) => Tree::Unsigned(number),
        serialize_f32(number: f32) => Tree::Float(number.into()),
        serialize_f64(number: f64) => Tree::Float(number),
        serialize_char(letter: char) => Tree::Text(letter.into()),
        serialize_str(text: &str) => if text.len() > MAX_LEN { Tree::Absent } else { Tree::Text(text.into()) },
        serialize_bytes(bytes: &[u8]) => if bytes.len() > MAX_LEN { Tree::Absent } else { Tree::Bytes(bytes.into()) },
        serialize_none() => Tree::Null,
        serialize_unit() => Tree::Null,
        serialize_unit_struct(_: Name) => Tree::Null,
        serialize_unit_variant(_: Name, _: u32, variant: Name) => Tree::Name(variant),
    }

    branches! {
        serialize_seq(_: Option<usize>) => None,
        serialize_tuple(_: usize) => None,
        serialize_tuple_struct(_: Name, _: usize) => None,
        serialize_tuple_variant(_: Name, _: u32, variant: Name, _: usize) => Some(variant),
        serialize_map(_: Option<usize>) => None,
        serialize_struct(_: Name, _: usize) => None,
        serialize_struct_variant(_: Name, _: u32, variant: Name, _: usize) => Some(variant),
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<Tree, Error> {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Result<Tree, Error> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T>(self, _: Name, _: u32, variant: Name, value: &T) -> Result<Tree, Error>
    where
        T: Serialize + ?Sized,
    {
        Ok(Tree::Map(vec![Tree::Name(variant), value.serialize(self)?]))
    }
}

struct Branch<'a> {
    writer: Writer<'a>,
    variant: Option<Name>,
    children: Vec<Tree>,
}

impl Branch<'_> {
    fn push(&mut self, value: impl Serialize) -> Result<(), Error> {
        self.children.push(value.serialize(self.writer)?);
        Ok(())
    }

    fn push_if_room(&mut self, value: impl Serialize) -> Result<(), Error> {
        let count = self.writer.items.get();
        if count == MAX_ITEMS {
            return Ok(());
        }
        self.writer.items.set(count + 1);
        self.push(value)
    }

    fn finish(self, kind: fn(Vec<Tree>) -> Tree) -> Tree {
        match self.variant {
            Some(variant) => Tree::Map(vec![Tree::Name(variant), kind(self.children)]),
            None => kind(self.children),
        }
    }
}

macro_rules! lists {
    ($($trait:ident::$method:ident => $push:ident,)*) => {$(
        impl $trait for Branch<'_> {
            type Ok = Tree;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
                self.$push(value)
            }

            fn end(self) -> Result<Tree, Error> {
                Ok(self.finish(Tree::List))
            }
        }
    )*};
}

lists! {
    SerializeSeq::serialize_element => push_if_room,
    SerializeTuple::serialize_element => push,
    SerializeTupleStruct::serialize_field => push,
    SerializeTupleVariant::serialize_field => push,
}

macro_rules! structs {
    ($($trait:ident),*) => {$(
        impl $trait for Branch<'_> {
            type Ok = Tree;
            type Error = Error;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: Name, value: &T) -> Result<(), Error> {
                self.children.push(Tree::Name(name));
                self.push(value)
            }

            fn skip_field(&mut self, name: Name) -> Result<(), Error> {
                self.children.extend([Tree::Name(name), Tree::Absent]);
                Ok(())
            }

            fn end(self) -> Result<Tree, Error> {
                Ok(self.finish(Tree::Map))
            }
        }
    )*};
}

structs!(SerializeStruct, SerializeStructVariant);

impl SerializeMap for Branch<'_> {
    type Ok = Tree;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.push_if_room(key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let has_key = self.children.len() % 2 == 1;
        if has_key { self.push(value) } else { Ok(()) }
    }

    fn end(self) -> Result<Tree, Error> {
        Ok(self.finish(Tree::Map))
    }
}
