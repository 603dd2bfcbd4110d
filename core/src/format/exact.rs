//! Refuses to encode a value that would be decoded as another.

use core::{any::type_name, fmt::Display};

use serde::ser::{self, Error, Serialize, Serializer};

use super::Format;

/// A value whose parts are checked while they are written.
pub(super) struct Exact<'a, T: ?Sized> {
    value: &'a T,
    format: Format,
    place: Place,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    /// A field of a struct. Its type can tell a missing field from null, so `Some(None)` may well arrive.
    Field,
    /// Inside any other `Some`, where null would be read as `None`.
    InSome,
    Other,
}

impl<'a, T: ?Sized> Exact<'a, T> {
    pub(super) fn new(value: &'a T, format: Format) -> Self {
        Self { value, format, place: Place::Other }
    }
}

impl<T: Serialize + ?Sized> Serialize for Exact<'_, T> {
    #[inline]
    fn serialize<S: Serializer>(&self, inner: S) -> Result<S::Ok, S::Error> {
        self.value.serialize(Checked { inner, format: self.format, place: self.place, type_name: type_name::<T>() })
    }
}

struct Checked<S> {
    inner: S,
    format: Format,
    place: Place,
    type_name: &'static str,
}

impl<S: Serializer> Checked<S> {
    fn check_null(&self) -> Result<(), S::Error> {
        if self.place == Place::InSome {
            return Err(Error::custom("`Some` of a value that is written as null would arrive as `None`; use an enum"));
        }
        Ok(())
    }

    fn check_float(&self, is_finite: bool) -> Result<(), S::Error> {
        if self.format == Format::Json && !is_finite {
            return Err(Error::custom("NaN and infinity would arrive as null; use CBOR"));
        }
        Ok(())
    }
}

macro_rules! unchecked {
    ($($method:ident($($argument:ident: $type:ty),*);)*) => {$(
        #[inline]
        fn $method(self, $($argument: $type),*) -> Result<S::Ok, S::Error> {
            self.inner.$method($($argument),*)
        }
    )*};
}

macro_rules! compounds {
    ($($method:ident($($argument:ident: $type:ty),*) -> $kind:ident;)*) => {$(
        type $kind = Parts<S::$kind>;

        fn $method(self, $($argument: $type),*) -> Result<Self::$kind, S::Error> {
            Ok(Parts { inner: self.inner.$method($($argument),*)?, format: self.format })
        }
    )*};
}

type Name = &'static str;

impl<S: Serializer> Serializer for Checked<S> {
    type Ok = S::Ok;
    type Error = S::Error;
    type SerializeMap = Entries<S::SerializeMap>;

    unchecked! {
        serialize_bool(value: bool);
        serialize_i8(value: i8);
        serialize_i16(value: i16);
        serialize_i32(value: i32);
        serialize_i64(value: i64);
        serialize_i128(value: i128);
        serialize_u8(value: u8);
        serialize_u16(value: u16);
        serialize_u32(value: u32);
        serialize_u64(value: u64);
        serialize_u128(value: u128);
        serialize_char(value: char);
        serialize_str(value: &str);
        serialize_bytes(value: &[u8]);
        serialize_unit_variant(name: Name, index: u32, variant: Name);
    }

    compounds! {
        serialize_seq(len: Option<usize>) -> SerializeSeq;
        serialize_tuple(len: usize) -> SerializeTuple;
        serialize_tuple_struct(name: Name, len: usize) -> SerializeTupleStruct;
        serialize_tuple_variant(name: Name, index: u32, variant: Name, len: usize) -> SerializeTupleVariant;
        serialize_struct(name: Name, len: usize) -> SerializeStruct;
        serialize_struct_variant(name: Name, index: u32, variant: Name, len: usize) -> SerializeStructVariant;
    }

    fn serialize_map(self, len: Option<usize>) -> Result<Self::SerializeMap, S::Error> {
        // A struct with `flatten` does not know its length.
        let place = if len.is_none() { Place::Field } else { Place::Other };
        Ok(Entries { inner: self.inner.serialize_map(len)?, format: self.format, place })
    }

    fn serialize_f32(self, value: f32) -> Result<S::Ok, S::Error> {
        self.check_float(value.is_finite())?;
        self.inner.serialize_f32(value)
    }

    fn serialize_f64(self, value: f64) -> Result<S::Ok, S::Error> {
        self.check_float(value.is_finite())?;
        self.inner.serialize_f64(value)
    }

    fn serialize_none(self) -> Result<S::Ok, S::Error> {
        self.check_null()?;
        self.inner.serialize_none()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        let place = if self.place == Place::Field { Place::Other } else { Place::InSome };
        self.inner.serialize_some(&Exact { value, format: self.format, place })
    }

    fn serialize_unit(self) -> Result<S::Ok, S::Error> {
        match self.format {
            Format::Json => self.check_null()?,
            // `Value::Null` passes for a unit, which is an empty list in CBOR and would arrive as one.
            Format::Cbor if self.type_name.contains(type_name::<serde_json::Value>()) => return self.serialize_none(),
            Format::Cbor => {}
        }
        self.inner.serialize_unit()
    }

    fn serialize_unit_struct(self, name: Name) -> Result<S::Ok, S::Error> {
        if self.format == Format::Json {
            self.check_null()?;
        }
        self.inner.serialize_unit_struct(name)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: Name, value: &T) -> Result<S::Ok, S::Error> {
        self.inner.serialize_newtype_struct(name, &Exact { value, format: self.format, place: self.place })
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: Name,
        index: u32,
        variant: Name,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        self.inner.serialize_newtype_variant(name, index, variant, &Exact::new(value, self.format))
    }

    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        self.inner.collect_str(value)
    }

    fn is_human_readable(&self) -> bool {
        self.inner.is_human_readable()
    }
}

/// Checks each part of a list, a map or a struct.
struct Parts<S> {
    inner: S,
    format: Format,
}

macro_rules! parts {
    ($($kind:ident in $place:ident: $method:ident($($key:ident)?);)*) => {$(
        impl<S: ser::$kind> ser::$kind for Parts<S> {
            type Ok = S::Ok;
            type Error = S::Error;

            #[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, $($key: Name,)? value: &T) -> Result<(), S::Error> {
                self.inner.$method($($key,)? &Exact { value, format: self.format, place: Place::$place })
            }

            fn end(self) -> Result<S::Ok, S::Error> {
                self.inner.end()
            }
        }
    )*};
}

parts! {
    SerializeSeq in Other: serialize_element();
    SerializeTuple in Other: serialize_element();
    SerializeTupleStruct in Other: serialize_field();
    SerializeTupleVariant in Other: serialize_field();
    SerializeStruct in Field: serialize_field(key);
    SerializeStructVariant in Field: serialize_field(key);
}

/// Checks the entries of a map, or the fields of a struct with `#[serde(flatten)]`.
struct Entries<S> {
    inner: S,
    format: Format,
    place: Place,
}

impl<S: ser::SerializeMap> ser::SerializeMap for Entries<S> {
    type Ok = S::Ok;
    type Error = S::Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), S::Error> {
        self.inner.serialize_key(&Exact::new(key, self.format))
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), S::Error> {
        self.inner.serialize_value(&Exact { value, format: self.format, place: self.place })
    }

    fn end(self) -> Result<S::Ok, S::Error> {
        self.inner.end()
    }
}
