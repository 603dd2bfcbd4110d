//! Virtual descriptors, in the layers that Linux has.
//!
//! The [`table`] maps a number to a [`Description`], which duplicates share and which holds the status flags. That
//! refers to an [`Object`], such as a socket or a pipe. An object never waits. It reports `EAGAIN`, and later notifies
//! its [`WaitQueue`], to which blocked threads and epoll instances subscribe.

mod blocking;
mod calls;
mod description;
mod epoll;
mod eventfd;
mod numbers;
mod object;
mod pipe;
mod poll;
mod random;
mod real;
mod table;
mod timerfd;
mod wait_queue;

pub(super) use blocking::block_on;
pub(super) use calls::{Descriptors, attach_runtime, open_both};
pub(super) use description::Description;
pub(super) use object::Object;
pub(super) use pipe::Pipe;
pub(super) use random::Random;
pub(super) use real::{claim_real, release_real};
#[cfg(test)]
pub(super) use table::MAX_OPEN;
pub(super) use table::{close_all, get, open, reserve_numbers};
pub(super) use wait_queue::{ERROR, Events, HANG_UP, READ_CLOSED, READABLE, WRITABLE, WaitQueue};
