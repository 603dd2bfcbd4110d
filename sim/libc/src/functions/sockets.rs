//! Sockets and name lookups.

use std::ffi::c_int;

use super::macros::Opaque;
use crate::{abi::fail, kernel::Escape};

replace! {
    fn socket(kernel, domain: c_int, kind: c_int, protocol: c_int) -> c_int {
        if kernel.allows(Escape::Socket) { None } else { Some(fail(libc::EPERM)) }
    }

    fn getaddrinfo(kernel, name: Opaque, service: Opaque, hints: Opaque, out: Opaque) -> c_int {
        if kernel.allows(Escape::Lookup) { None } else { Some(libc::EAI_FAIL) }
    }
}
