//! How arguments and results cross to JavaScript.
//!
//! Numbers are parameters. For each text or byte string, the caller fills an [`argument`] before the call. A call returns
//! a number of at least 0, or one of the codes below. Its further results are in [`text`] and [`data`] until the next call.

use std::{
    cell::RefCell,
    fmt::{Display, Write},
};

use septa_capi::{BUFFER, Error, ErrorKind, Host, Result};

const BLOCKED: f64 = -1.0;
/// The text has the fields of an error.
const FAILED: f64 = -2.0;

thread_local! {
    static STATE: RefCell<(Option<Host>, Exchange)> = RefCell::default();
    static TEXT: RefCell<String> = const { RefCell::new(String::new()) };
}

pub(crate) struct Exchange {
    pub(crate) arguments: Vec<Vec<u8>>,
    /// Its front has the bytes of a result. It grows to the longest message.
    pub(crate) data: Vec<u8>,
}

impl Default for Exchange {
    fn default() -> Self {
        Self { arguments: Vec::new(), data: vec![0; BUFFER] }
    }
}

impl Exchange {
    pub(crate) fn text(&self, index: usize) -> &str {
        // `TextEncoder` writes only valid UTF-8.
        str::from_utf8(&self.arguments[index]).unwrap_or_default()
    }

    /// Returns bytes to the caller, and their number.
    pub(crate) fn put(&mut self, bytes: &[u8]) -> usize {
        self.data.resize(self.data.len().max(bytes.len()), 0);
        self.data[..bytes.len()].copy_from_slice(bytes);
        bytes.len()
    }
}

/// A result that JavaScript gets as a number.
pub(crate) trait Number {
    fn number(self) -> f64;
}

impl Number for () {
    fn number(self) -> f64 {
        0.0
    }
}

impl Number for usize {
    fn number(self) -> f64 {
        self as f64
    }
}

/// Handles count from 1, so they stay exact.
impl Number for u64 {
    fn number(self) -> f64 {
        self as f64
    }
}

/// Appends fields to the text. Each ends in a NUL.
pub(crate) fn fields(fields: &[&dyn Display]) {
    /// Stops a peer from adding fields with a NUL in its own text.
    struct Escaped<'a>(&'a mut String);

    impl Write for Escaped<'_> {
        fn write_str(&mut self, text: &str) -> std::fmt::Result {
            self.0.extend(text.chars().map(|character| if character == '\0' { '\u{fffd}' } else { character }));
            Ok(())
        }
    }

    TEXT.with_borrow_mut(|text| {
        for field in fields {
            let _ = write!(Escaped(text), "{field}");
            text.push('\0');
        }
    });
}

/// Appends an error's kind, its cause, and the code of a reset.
pub(crate) fn error_fields(error: &Error) {
    fields(&[&format_args!("{:?}", error.kind()), error]);
    error.reset_code().iter().for_each(|code| fields(&[code]));
}

/// Runs the body of an export.
pub(crate) fn call(body: &dyn Fn(&mut Option<Host>, &mut Exchange) -> Result<f64>) -> f64 {
    TEXT.with_borrow_mut(String::clear);
    STATE.with_borrow_mut(|(host, exchange)| {
        let result = body(host, exchange);
        exchange.arguments.clear();
        match result {
            Ok(number) => number,
            Err(error) if error.kind() == ErrorKind::Blocked => BLOCKED,
            Err(error) => {
                error_fields(&error);
                FAILED
            }
        }
    })
}

#[unsafe(no_mangle)]
extern "C" fn argument(len: usize) -> *mut u8 {
    STATE.with_borrow_mut(|(_, exchange)| {
        let mut bytes = vec![0; len];
        let address = bytes.as_mut_ptr();
        exchange.arguments.push(bytes);
        address
    })
}

#[unsafe(no_mangle)]
extern "C" fn data() -> *const u8 {
    STATE.with_borrow(|(_, exchange)| exchange.data.as_ptr())
}

#[unsafe(no_mangle)]
extern "C" fn text() -> *const u8 {
    TEXT.with_borrow(|text| text.as_ptr())
}

#[unsafe(no_mangle)]
extern "C" fn text_len() -> usize {
    TEXT.with_borrow(String::len)
}
