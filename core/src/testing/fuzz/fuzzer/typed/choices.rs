//! Chooses numbers, lengths and texts. Zeros and the end of the input choose the simplest.
//!
//! Most choices come from a few small values, so that requests often name the same key. The others are extremes.

use alloc::{
    string::{String, ToString},
    vec::Vec,
};

use serde_json::Value;

use crate::testing::fuzz::input::Input;

const NAMES: [&str; 4] = ["", "a", "b", "a"];
const ODD_TEXTS: [&str; 12] =
    [" ", "\n", "\0", "/", "../a", "a b", "a=b", "a:b", "a,b", "\u{e9}", "a\u{e9}", "\u{1f600}"];

pub(super) struct Choices<'a> {
    pub(super) input: Input<'a>,
    dictionary: &'a [Vec<u8>],
}

impl<'a> Choices<'a> {
    pub(super) fn new(choices: &'a [u8], dictionary: &'a [Vec<u8>]) -> Self {
        Self { input: Input::new(choices), dictionary }
    }

    pub(super) fn one_of<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.input.below(values.len())]
    }

    /// Returns one of the examples in half of the cases.
    pub(super) fn example<'e>(&mut self, examples: &'e [Vec<u8>]) -> Option<&'e [u8]> {
        if examples.is_empty() {
            return None;
        }
        examples.get(self.input.below(2 * examples.len())).map(Vec::as_slice)
    }

    /// Returns the bits of an integer whose type ends at `max`. A cast to that type turns `max + 1` into its minimum.
    pub(super) fn integer(&mut self, max: u128) -> u128 {
        match self.input.below(8) {
            0..=2 => self.input.below(4) as u128,
            3 => self.one_of(&[max, max.wrapping_add(1), u128::MAX]),
            4 => self.one_of(&[max, max - 1, max / 2 + 1, 10, 100, 1000]),
            5 => {
                let power = 1 << self.input.below(max.count_ones() as usize);
                self.one_of(&[power, power - 1, power + 1])
            }
            6 => self.input.byte().into(),
            _ => self.input.u64().into(),
        }
    }

    pub(super) fn float(&mut self) -> f64 {
        match self.input.below(4) {
            0 => self.one_of(&[0.0, 1.0, -1.0, 0.5]),
            1 => self.one_of(&[f64::NAN, f64::INFINITY, f64::MAX, f64::MIN, f64::MIN_POSITIVE, f32::MAX.into()]),
            _ => self.integer(i64::MAX as u128) as i64 as f64,
        }
    }

    pub(super) fn length(&mut self) -> usize {
        match self.input.below(16) {
            15 => self.one_of(&[8, 16, 17, 32, 33, 64, 65, 257]),
            short => short % 5,
        }
    }

    pub(super) fn text(&mut self) -> String {
        match self.input.below(8) {
            2 | 3 if !self.dictionary.is_empty() => {
                String::from_utf8_lossy(&self.dictionary[self.input.below(self.dictionary.len())]).into()
            }
            0..=3 => self.one_of(&NAMES).into(),
            4 => self.one_of(&ODD_TEXTS).into(),
            5 => (self.integer(i64::MAX as u128) as i64).to_string(),
            6 => self.one_of(&ODD_TEXTS).repeat(self.one_of(&[2, 8, 40, 300])),
            _ => self.input.bytes(4).iter().copied().map(char::from).collect(),
        }
    }

    pub(super) fn bytes(&mut self) -> Vec<u8> {
        // Ids, hashes and signatures accept only their own length.
        let len = if self.input.bool() { self.one_of(&[16, 32, 64]) } else { self.length() };
        let mut bytes = self.input.bytes(len.min(4)).to_vec();
        bytes.resize(len, 0);
        bytes
    }

    /// Changes about a quarter of the numbers, texts and lengths in a value.
    pub(super) fn change(&mut self, value: &mut Value) {
        let is_changed = self.input.below(4) == 3;
        match value {
            Value::Object(fields) => {
                for field in fields.values_mut() {
                    self.change(field);
                }
            }
            Value::Array(items) if is_changed => *items = items.iter().cycle().take(self.length()).cloned().collect(),
            Value::Array(items) => {
                for item in items {
                    self.change(item);
                }
            }
            _ if !is_changed => {}
            _ if self.input.below(8) == 7 => *value = Value::Null,
            Value::Null => {}
            Value::Bool(flag) => *flag = !*flag,
            Value::String(text) => *text = self.text(),
            Value::Number(number) if number.is_f64() => *value = self.float().into(),
            Value::Number(_) => *value = self.integer_of_any_type(),
        }
    }

    fn integer_of_any_type(&mut self) -> Value {
        let unused_bits = self.one_of(&[0, 32, 48, 56]);
        let max = u64::MAX >> unused_bits;
        if self.input.bool() {
            let bits = self.integer((max / 2).into()) as i64;
            (bits << unused_bits >> unused_bits).into()
        } else {
            (self.integer(max.into()) as u64 & max).into()
        }
    }
}
