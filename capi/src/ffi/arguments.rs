//! Turns pointers into references. Callers uphold the [contract](super#safety) and keep no result beyond their call.

use std::{
    ffi::{CStr, c_char, c_int, c_void},
    mem::MaybeUninit,
    ptr::{self, NonNull},
    slice,
};

use crate::{Error, ErrorKind, Result};

fn null() -> Error {
    ErrorKind::Invalid.because("a pointer is NULL")
}

pub(super) unsafe fn text<'a>(text: *const c_char) -> Result<&'a str> {
    if text.is_null() {
        return Err(null());
    }
    // SAFETY: it is not null, so by the contract it ends in a zero byte and does not change.
    unsafe { CStr::from_ptr(text) }.to_str().map_err(|_| ErrorKind::Invalid.because("the text is not UTF-8"))
}

/// Checks what can be checked of a buffer of bytes, and returns a start that a slice can have.
#[inline]
fn start(data: *mut u8, len: usize) -> Result<*mut u8> {
    match isize::try_from(len) {
        Ok(0) => Ok(NonNull::dangling().as_ptr()),
        Ok(_) if data.is_null() => Err(null()),
        Ok(_) => Ok(data),
        // Usually the -1 of a failed read().
        Err(_) => Err(ErrorKind::Invalid.because("a length is negative")),
    }
}

/// Checks an output buffer. Call it first, so that a wrong one is reported even if there is nothing to write.
pub(super) fn check_buffer(out: *mut u8, len: usize) -> Result<()> {
    start(out, len).map(drop)
}

#[inline]
pub(super) unsafe fn bytes<'a>(data: *const u8, len: usize) -> Result<&'a [u8]> {
    // SAFETY: `start` rules out null and a length above `isize::MAX`. By the contract, the bytes do not change.
    Ok(unsafe { slice::from_raw_parts(start(data.cast_mut(), len)?, len) })
}

#[inline]
pub(super) unsafe fn bytes_mut<'a>(data: *mut u8, len: usize) -> Result<&'a mut [u8]> {
    // SAFETY: `start` rules out null and a length above `isize::MAX`. By the contract, this is the only access.
    //
    // C need not initialise the buffers of `septa_poll` and `septa_read`, and clearing them would cost more than a call.
    // The host reads only bytes that it has written, which `capi/sanitize` checks under valgrind. That a reference to
    // the others can exist is true of the compiler, but the documentation of `from_raw_parts_mut` does not promise it.
    Ok(unsafe { slice::from_raw_parts_mut(start(data, len)?, len) })
}

/// Borrows the place for a result. Call it before changing the host, so that no handle is lost.
#[inline]
pub(super) unsafe fn place<'a, T>(place: *mut T) -> Result<&'a mut MaybeUninit<T>> {
    // SAFETY: by the contract it is null, or aligned, writable and not shared. `MaybeUninit` allows any content.
    unsafe { place.cast::<MaybeUninit<T>>().as_mut() }.ok_or_else(null)
}

/// Copies `data` to the front of an output buffer, which need not be initialised.
pub(super) unsafe fn write_bytes(out: *mut u8, len: usize, data: &[u8]) -> Result<()> {
    if len < data.len() {
        return Err(ErrorKind::Invalid.because(format_args!("the buffer needs {} bytes", data.len())));
    }
    // SAFETY: `start` rules out null. By the contract, `out` has `len` bytes of the program, and `data` is the library's.
    unsafe { start(out, len)?.copy_from_nonoverlapping(data.as_ptr(), data.len()) };
    Ok(())
}

/// Writes text like `snprintf`, and returns its full length.
pub(super) unsafe fn write_text(out: *mut c_char, len: usize, text: &str) -> Result<c_int> {
    if let Some(room) = len.checked_sub(1) {
        let kept = cut(text, room);
        // SAFETY: `out` is an output buffer of the contract. It is not null if the copy succeeds, and `kept` is shorter.
        unsafe {
            write_bytes(out.cast(), len, kept.as_bytes())?;
            out.add(kept.len()).write(0);
        }
    }
    Ok(saturated(text.len()))
}

/// Returns the whole characters that fit into `room` bytes.
pub(super) fn cut(text: &str, room: usize) -> &str {
    (0..=room.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}

pub(super) fn saturated(number: impl TryInto<c_int>) -> c_int {
    number.try_into().unwrap_or(c_int::MAX)
}

pub(super) fn user_bits(user: *mut c_void) -> u64 {
    user.expose_provenance() as u64
}

#[inline]
pub(super) fn user_pointer(bits: u64) -> *mut c_void {
    ptr::with_exposed_provenance_mut(bits as usize)
}
