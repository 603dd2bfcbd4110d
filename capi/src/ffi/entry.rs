//! The one way from a C pointer to its host.

use std::ffi::c_int;

use super::{constants::SEPTA_OK, exit::Unconfirmed};
use crate::{Error, ErrorKind, Guard, Host, Result};

/// The opaque host of C programs.
#[derive(Debug)]
pub struct septa_host(pub(super) Guard<State>);

// Threads of a C program share a host without the compiler's knowledge.
const _: () = {
    const fn can_be_shared<T: Send + Sync>() {}
    can_be_shared::<septa_host>();
};

#[derive(Debug)]
pub(super) struct State {
    pub(super) host: Host,
    pub(super) last_error: Option<Error>,
    /// Set from a call that has accepted data until all data is confirmed or reported.
    pub(super) unconfirmed: Option<Unconfirmed>,
}

impl State {
    /// Calls `f` with the host, and keeps its error for `septa_last_error`.
    #[inline]
    fn call<T>(&mut self, f: impl FnOnce(&mut Host) -> Result<T>) -> Result<T> {
        f(&mut self.host).map_err(|error| match error.kind() {
            ErrorKind::Blocked => error,
            _ => self.last_error.insert(error).kind().into(),
        })
    }
}

#[inline]
pub(super) fn error_code(error: Error) -> c_int {
    error.kind() as c_int
}

/// Calls `f` inside the guard. `host` must satisfy the [contract](super#safety), here and below.
#[inline]
pub(super) unsafe fn with_state<T>(host: *mut septa_host, f: impl FnOnce(&mut State) -> Result<T>) -> Result<T> {
    // SAFETY: it is null or a live box of `septa_new`. The reference is shared, and the guard admits one thread.
    unsafe { host.as_ref() }.ok_or(ErrorKind::Invalid)?.0.with(f)
}

/// Calls `f` with the host, and keeps its error for `septa_last_error`.
#[inline]
pub(super) unsafe fn enter<T>(host: *mut septa_host, f: impl FnOnce(&mut Host) -> Result<T>) -> Result<T> {
    let call = |state: &mut State| {
        let result = state.call(f);
        // Any call can be the last, such as the one that tells the program that its data has arrived.
        if state.unconfirmed.is_some() && !state.host.may_have_undelivered() {
            state.unconfirmed = None;
        }
        result
    };
    // SAFETY: the caller makes the same promise about `host`.
    unsafe { with_state(host, call) }
}

/// Works like [`enter`], for a call that accepts data if it succeeds.
#[inline]
pub(super) unsafe fn enter_with_data<T>(host: *mut septa_host, f: impl FnOnce(&mut Host) -> Result<T>) -> Result<T> {
    let call = |state: &mut State| {
        let accepted = state.call(f)?;
        state.unconfirmed.get_or_insert_with(Unconfirmed::new);
        Ok(accepted)
    };
    // SAFETY: the caller makes the same promise about `host`.
    unsafe { with_state(host, call) }
}

/// The C form of a result without a value.
#[inline]
pub(super) fn status(result: Result<()>) -> c_int {
    result.map_or_else(error_code, |()| SEPTA_OK)
}

/// The C form of a number that is not negative.
#[inline]
pub(super) fn number(result: Result<c_int>) -> c_int {
    result.unwrap_or_else(error_code)
}

/// The C form of a length within a slice.
#[inline]
pub(super) fn length(result: Result<usize>) -> isize {
    result.map_or_else(|error| error_code(error) as isize, usize::cast_signed)
}
