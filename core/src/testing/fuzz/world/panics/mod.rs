//! Panics that never unwind to the fuzzer, because a task or a thread ends with them. Only the panic hook sees those.

mod record;
pub(crate) mod tasks;
pub(crate) mod threads;

pub(crate) use record::Panic;
pub(super) use record::message_of;
