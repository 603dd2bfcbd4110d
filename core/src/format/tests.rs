//! A value arrives equal, or encoding it fails.

use alloc::{boxed::Box, collections::BTreeMap, string::String, vec, vec::Vec};

use bytes::Bytes;
use proptest::{collection, option, prelude::*};
use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};

use super::Format::{self, Cbor, Json};

const FORMATS: [Format; 2] = [Cbor, Json];

#[derive(Serialize, Deserialize, Clone, Debug)]
struct Unit;

#[derive(Serialize, Deserialize, Clone, Debug)]
struct Newtype<T>(T);

#[derive(Serialize, Deserialize, Clone, Debug)]
struct Pair(Value, Value);

#[derive(Serialize, Deserialize, Clone, Debug)]
struct Record {
    field: Option<Value>,
}

/// Has each type of serde's data model.
#[derive(Serialize, Deserialize, Clone, Debug)]
enum Value {
    Empty,
    Units((), Unit),
    Signed((i8, i16, i32, i64, i128)),
    Unsigned((u8, u16, u32, u64, u128)),
    Floats((f32, f64)),
    Text { flag: bool, letter: char, text: String },
    Bytes(Bytes),
    List(Vec<Value>),
    Map(BTreeMap<i64, Value>),
    Structs(Box<(Newtype<Pair>, Record)>),
}

fn value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Empty),
        Just(Value::Units((), Unit)),
        any::<(i8, i16, i32, i64, i128)>().prop_map(Value::Signed),
        any::<(u8, u16, u32, u64, u128)>().prop_map(Value::Unsigned),
        any::<(f32, f64)>().prop_map(Value::Floats),
        any::<(bool, char, String)>().prop_map(|(flag, letter, text)| Value::Text { flag, letter, text }),
        any::<Vec<u8>>().prop_map(|bytes| Value::Bytes(bytes.into())),
    ];
    leaf.prop_recursive(3, 16, 3, |inner| {
        prop_oneof![
            collection::vec(inner.clone(), 0..3).prop_map(Value::List),
            collection::btree_map(any::<i64>(), inner.clone(), 0..3).prop_map(Value::Map),
            (inner.clone(), inner.clone(), option::of(inner)).prop_map(|(first, second, field)| {
                Value::Structs(Box::new((Newtype(Pair(first, second)), Record { field })))
            }),
        ]
    })
}

/// Returns false if encoding fails. It compares the debug form, in which NaN equals NaN and the zeros differ.
fn arrives<T: Serialize + DeserializeOwned + core::fmt::Debug>(format: Format, value: &T) -> bool {
    let Ok(bytes) = format.encode(value) else { return false };
    assert_eq!(alloc::format!("{:?}", format.decode::<T>(&bytes).unwrap()), alloc::format!("{value:?}"), "{format}");
    true
}

proptest! {
    #[test]
    fn each_type_of_the_data_model_arrives_equal(value in value()) {
        prop_assert!(arrives(Cbor, &value));
        prop_assert!(arrives(Json, &value));
        prop_assert_eq!(Cbor.encode(&value).unwrap(), cbor4ii::serde::to_vec(Vec::new(), &value).unwrap());
    }
}

#[test]
fn integers_arrive_equal_around_each_power_of_two() {
    for format in FORMATS {
        for shift in 0..128 {
            let negative = i128::MIN >> shift;
            assert!(arrives(
                format,
                &(negative, negative.saturating_sub(1), !negative, u128::MAX >> shift, 1_u128 << shift)
            ));
        }
        assert!(arrives(format, &(i8::MIN, i16::MIN, i32::MIN, i64::MIN)));
    }
}

#[test]
fn a_value_that_would_change_is_not_encoded() {
    for format in FORMATS {
        assert!(!arrives(format, &Some(None::<u8>)));
        assert!(!arrives(format, &BTreeMap::from([(1, Some(Newtype(None::<u8>)))])));
        assert!(!arrives(format, &Some(serde_json::Value::Null)));
        assert!(arrives(format, &Some(vec![None::<u8>])));
        assert!(arrives(format, &serde_json::json!({ "none": null, "list": [null, []] })));

        assert_eq!(arrives(format, &Some(())), format == Cbor);
        assert_eq!(arrives(format, &[Some(Unit)]), format == Cbor);
        assert_eq!(arrives(format, &Some(f64::NAN)), format == Cbor);
        assert_eq!(arrives(format, &Record { field: Some(Value::Floats((f32::INFINITY, 0.0))) }), format == Cbor);
    }
}

#[test]
fn a_field_can_tell_null_from_its_absence() {
    #[derive(Serialize, Deserialize, Debug)]
    struct Patch {
        #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
        age: Option<Option<u8>>,
    }

    fn present<'de, T: Deserialize<'de>, D: Deserializer<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
        T::deserialize(deserializer).map(Some)
    }

    for format in FORMATS {
        for age in [None, Some(None), Some(Some(7))] {
            assert!(arrives(format, &Patch { age }));
        }
    }
}

fn cbor<T: DeserializeOwned>(text: &str) -> Option<T> {
    Cbor.decode(&hex::decode(text).unwrap()).ok()
}

#[test]
fn a_float_can_have_any_width() {
    for (text, expected) in [
        ("f93e00", 1.5),
        ("fa3fc00000", 1.5),
        ("fb3ff8000000000000", 1.5),
        ("f97bff", 65504.0),
        ("f98001", -1.0 / 16_777_216.0),
        ("f9fc00", f32::NEG_INFINITY),
        ("22", -3.0),
    ] {
        assert_eq!(cbor(text), Some(expected));
        assert_eq!(cbor(text), Some(f64::from(expected)));
    }
    assert_eq!(cbor("81f93e00"), Some(serde_json::json!([1.5])));

    assert_eq!(cbor::<f32>("fb7fefffffffffffff"), None);
    assert_eq!(cbor::<f64>("1bffffffffffffffff"), None);
}

#[test]
fn bytes_lists_and_variants_are_read_in_each_form() {
    for text in ["420102", "820102", "5f41014102ff", "9f0102ff", "d9d9f7820102"] {
        assert_eq!(cbor(text), Some(vec![1_u8, 2]));
        assert_eq!(cbor(text), Some([1_u8, 2]));
        assert_eq!(cbor(text), Some(Bytes::from_static(&[1, 2])));
        assert_eq!(cbor::<[u8; 1]>(text), None);
    }
    assert_eq!(cbor::<Vec<f32>>("440000c03f"), None);
    assert_eq!(cbor("d90102820102"), Some(vec![1_u8, 2]));
    assert_eq!(cbor("bf624f6bf6ff"), Some(Ok::<(), ()>(())));
}

#[test]
fn an_integer_can_have_any_form_that_is_exact() {
    for text in ["05", "1b0000000000000005", "c24105", "f94500", "fa40a00000", "fb4014000000000000"] {
        assert_eq!(cbor(text), Some(5_u8), "{text}");
        assert_eq!(cbor(text), Some(5_i32), "{text}");
        assert_eq!(cbor(text), Some(5_u128), "{text}");
    }
    for text in ["24", "3b0000000000000004", "c34104", "f9c500"] {
        assert_eq!(cbor(text), Some(-5_i8), "{text}");
        assert_eq!(cbor::<u64>(text), None, "{text}");
    }

    // 1.5, infinity, NaN, 2^127 and 2^200.
    for text in ["f93e00", "f97c00", "f97e00", "fb47e0000000000000", "fb4c70000000000000"] {
        assert_eq!(cbor::<i128>(text), None, "{text}");
    }
    assert_eq!(cbor::<u8>("f95c00"), None);
    assert_eq!(cbor::<f64>("c2507fffffffffffffffffffffffffffffff"), None);
}

#[test]
fn a_tag_that_only_names_a_type_is_passed_over() {
    assert_eq!(cbor("c11a6553f100"), Some(1_700_000_000_u64));
    assert_eq!(cbor("c1f93e00"), Some(1.5));
    assert_eq!(cbor::<u64>("c1f93e00"), None);
    for text in ["c06161", "d8206161", "d903ec6161"] {
        assert_eq!(cbor(text), Some(String::from("a")));
        assert_eq!(cbor(text), Some(serde_json::json!("a")));
    }
    for text in ["d825420102", "d840420102", "d844420102"] {
        assert_eq!(cbor(text), Some(Some([1_u8, 2])));
        assert_eq!(cbor(text), Some(Bytes::from_static(&[1, 2])));
    }
    assert_eq!(cbor("d834447f000001"), Some(core::net::Ipv4Addr::LOCALHOST));
    assert_eq!(cbor("d90103a10102"), Some(BTreeMap::from([(1, 2)])));
    assert_eq!(cbor("d90103a1624f6b01"), Some(Ok::<u8, ()>(1)));

    // A decimal and a fraction are no lists, and a UUID is no number.
    assert_eq!(cbor::<Vec<i8>>("c482200f"), None);
    assert_eq!(cbor::<Vec<i8>>("d81e820102"), None);
    assert_eq!(cbor::<u8>("d82501"), None);
}

#[test]
fn a_typed_array_is_a_list_of_its_numbers() {
    assert_eq!(cbor("d855480000c03f000000c0"), Some(vec![1.5_f32, -2.0]));
    assert_eq!(cbor("d85648000000000000f83f"), Some([1.5]));
    assert_eq!(cbor("d8454401000001"), Some(serde_json::json!([1, 256])));
    for text in ["d84841ff", "d84d42ffff", "d84e44ffffffff", "d84f48ffffffffffffffff"] {
        assert_eq!(cbor(text), Some(vec![-1_i16]));
        assert_eq!(cbor::<Vec<u8>>(text), None);
    }
    assert_eq!(cbor("d84644ffffffff"), Some([u32::MAX]));
    assert_eq!(cbor("d84748ffffffffffffffff"), Some([u64::MAX]));

    assert_eq!(cbor::<Vec<u16>>("d84543010000"), None);
    assert_eq!(cbor::<[u16; 1]>("d8454401000200"), None);
}

#[test]
fn the_depth_is_limited_exactly() {
    #[derive(Deserialize)]
    struct Endless(#[allow(dead_code)] Option<Box<Endless>>);

    for (lists, innermost, is_taken) in [(127, "00", true), (127, "80", true), (127, "9fff", true), (128, "00", false)]
    {
        let text = "81".repeat(lists) + innermost;
        assert_eq!(cbor::<serde_json::Value>(&text).is_some(), is_taken);
        assert_eq!(cbor::<serde::de::IgnoredAny>(&text).is_some(), is_taken);
    }
    assert!(cbor::<Endless>("00").is_none());
}

#[test]
fn lists_cannot_declare_more_items_than_the_input_has_bytes() {
    // Each list alone could fit. Without the limit, the type of the innermost item would be refused.
    let bytes = hex::decode("8484616161616161").unwrap();
    let cause = |bytes| alloc::format!("{}", Cbor.decode::<Vec<Vec<u8>>>(bytes).unwrap_err());
    assert!(cause(&bytes).contains("found text"));
    assert!(cause(&bytes[..7]).contains("ends inside a value"));
}
