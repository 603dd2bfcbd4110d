//! The answering side of a protocol, for all its peers: admission, fairness and a common memory limit.
//!
//! Each inbound stream has a [`RequestStream`], which parses requests and queues responses. One [`Scheduler`] admits
//! the streams and picks the one that the application serves next. They are separate objects so that streams can be
//! read on different threads. After each change to a stream, [settle](RequestStream::settle) it and pass on the
//! [`Changes`].
//!
//! ```
//! use bytes::Bytes;
//! use septa_core::{
//!     ConnectionId, Identity, Instant,
//!     requests::rpc::{Config, answering::{Limits, Mode, Offer, RequestStream, Scheduler}},
//! };
//!
//! /// Settles a stream, and then those for which it has made room. Streams are known by their index.
//! fn settle(scheduler: &mut Scheduler<usize, ()>, streams: &mut [RequestStream], index: usize) {
//!     let mut due = vec![index];
//!     while let Some(index) = due.pop() {
//!         let key = streams[index].key();
//!         let changes = streams[index].settle(&mut |wake| println!("stream {index}: {wake:?}"));
//!         if changes.has_request { scheduler.announce(&key); }
//!         if changes.is_stalled { scheduler.stall(&key); }
//!         if changes.frees_peer { due.extend(scheduler.streams_of(&key.peer())); }
//!         if let Some(index) = scheduler.next_to_resume() {
//!             streams[index].resume();
//!             due.push(index);
//!         }
//!     }
//! }
//!
//! # let (peer, connection) = (Identity::from_ed25519_seed([1; 32]).peer_id(), ConnectionId::from_bits(0));
//! # let now = Instant::EPOCH;
//! let mut scheduler = Scheduler::new(Mode::Exchange, &Config::default(), Limits::default());
//! let mut streams = Vec::new();
//! let (Offer::Granted(permit, ()), _) = scheduler.offer(peer, (), |_| false) else { panic!("there is room") };
//! scheduler.admit(permit, connection, now, |stream| { streams.push(stream); streams.len() - 1 });
//!
//! streams[0].handle_chunk(&mut Bytes::from_static(b"\x04ping"));
//! settle(&mut scheduler, &mut streams, 0);
//!
//! while let Some(index) = scheduler.next_turn() {
//!     if let Some((id, _request)) = streams[index].take_request() {
//!         streams[index].respond(id, b"pong")?;
//!     }
//!     settle(&mut scheduler, &mut streams, index);
//!     scheduler.release(&streams[index].key().peer());
//! }
//! assert_eq!(streams[0].peek_transmit(), b"\x04pong");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod budget;
mod interface;
mod scheduler;
mod stream;
mod wire;

pub use budget::Budget;
pub(crate) use interface::Load;
pub use interface::{Changes, Ending, Limits, Mode, Step, StreamKey, Wake};
pub use scheduler::{Admitted, Offer, Permit, Scheduler};
pub use stream::RequestStream;
