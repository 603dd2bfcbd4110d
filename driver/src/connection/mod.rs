//! One connection: its task, its streams and the application's handles.
//!
//! This is the lowest layer of the driver. It reaches the layers above only through [`Owner`].
//! [`schedule::Schedule`] decides who moves the next bytes; the task and the output carry that out.

mod bulk_writers;
mod cancellation;
mod cork;
mod dispatch;
mod handle;
mod handshake;
mod inner;
mod loan;
mod output;
mod owner;
mod port;
mod quic_task;
mod schedule;
mod services;
mod shared;
mod stream;
mod stream_io;
mod tally;
mod task;
mod try_lock;
mod typed;
mod wire;
mod worker;
mod writing;

pub(crate) use self::{
    cork::Cork,
    handle::Handle,
    inner::{Fetched, Inner},
    loan::Loan,
    owner::{Owner, Report},
    port::Port,
    shared::Shared,
    wire::{Ends, Wire},
};
pub use self::{
    handle::Connection,
    stream::Stream,
    typed::{TypedReceiver, TypedSender, TypedStream, TypedStreamError},
};
