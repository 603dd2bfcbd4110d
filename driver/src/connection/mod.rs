//! One connection: its task, its streams and the application's handles.
//!
//! This is the lowest layer of the driver. It reaches the layers above only through [`Owner`].
//! [`schedule::Schedule`] decides who moves the next bytes; the task and the output carry that out.

mod bulk_writers;
mod dispatch;
mod handle;
mod handshake;
mod inner;
mod output;
mod owner;
mod schedule;
mod services;
mod shared;
mod stream;
mod task;
mod try_lock;
mod worker;
mod writing;

pub use self::{handle::Connection, stream::Stream};
pub(crate) use self::{
    handle::{Handle, remote_addr},
    inner::{Fetched, Inner},
    owner::{Owner, Report},
    shared::Shared,
    task::ConnectionTask,
};
