//! One connection: its task, its streams and the application's handles.
//!
//! This is the lowest layer of the driver. It reaches the layers above only through [`Owner`].

mod dispatch;
mod handle;
mod handshake;
mod inner;
mod output;
mod owner;
mod shared;
mod stream;
mod task;
mod worker;

pub use self::{handle::Connection, stream::Stream};
pub(crate) use self::{
    handle::{Handle, open},
    inner::Inner,
    owner::{Extension, Owner, Report, Route},
    shared::Shared,
    stream::linger,
    task::ConnectionTask,
};
