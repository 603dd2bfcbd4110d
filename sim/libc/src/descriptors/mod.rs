//! Decodes the calls on descriptors that are specific to neither sockets nor files.

pub(crate) mod calls;
mod creation;
mod epoll;
mod operations;
mod poll;
mod real;

pub(crate) use poll::select;
pub(crate) use real::claim_result;

use crate::{
    abi::{Answer, Syscall, is_virtual},
    kernel::{Kernel, Machine},
};

/// # Safety
/// The call must be valid.
pub(crate) unsafe fn decode(kernel: &dyn Kernel, machine: &dyn Machine, call: &Syscall) -> Option<Answer> {
    // SAFETY: see above.
    unsafe {
        let answer = if is_virtual(call.int(0)) {
            operations::decode(kernel, machine, call)
        } else {
            real::decode(kernel, machine, call)
        };
        answer
            .or_else(|| epoll::decode(machine, call))
            .or_else(|| poll::decode(kernel, machine, call))
            .or_else(|| creation::decode(machine, call))
    }
}
