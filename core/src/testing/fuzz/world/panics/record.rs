//! What the hook keeps of a panic.

use alloc::{
    string::{String, ToString},
    sync::Arc,
};
use core::any::Any;
use std::{backtrace::Backtrace, panic::PanicHookInfo};

#[derive(Clone)]
pub(crate) struct Panic {
    pub(crate) place: String,
    pub(crate) message: String,
    /// Printing it loads the program's symbols, which must not happen while the heap is counted.
    pub(crate) backtrace: Arc<Backtrace>,
}

impl Panic {
    pub(super) fn new(info: &PanicHookInfo<'_>) -> Self {
        Self {
            place: place_of(info),
            message: message_of(info.payload()).into(),
            backtrace: Arc::new(Backtrace::force_capture()),
        }
    }

    pub(super) fn is_among(&self, allowed: &[String]) -> bool {
        allowed.iter().any(|text| self.message.contains(text))
    }
}

pub(super) fn place_of(info: &PanicHookInfo<'_>) -> String {
    info.location().map(ToString::to_string).unwrap_or_default()
}

pub(crate) fn message_of(payload: &dyn Any) -> &str {
    let text = payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref::<&str>().copied());
    text.unwrap_or("(no message)")
}
