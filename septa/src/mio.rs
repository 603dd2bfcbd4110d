//! The sockets of a [`Host`](crate::host::Host), without an async runtime (feature `mio`).
//!
//! This program pings each peer that connects:
//!
//! ```no_run
//! use septa::{Event::Opened, host::Event};
//!
//! fn main() -> septa::Result<()> {
//!     let (mut host, mut sockets) = septa::mio::start(septa::new_identity()?)?;
//!     println!("listening on {}", sockets.bind(&mut host, "4001")?);
//!
//!     loop {
//!         match sockets.wait(&mut host, None)? {
//!             Some(Event::Node(Opened { peer, .. })) => {
//!                 if let Err(error) = host.ping(sockets.now(), &peer) {
//!                     eprintln!("{peer}: {error}");
//!                 }
//!             }
//!             Some(Event::Pinged { peer, outcome, .. }) => println!("{peer}: {outcome:?}"),
//!             _ => {}
//!         }
//!     }
//! }
//! ```
//!
//! | your program | calls |
//! |---|---|
//! | has no loop of its own | [`Sockets::wait`] |
//! | runs once a frame | [`Sockets::pump`] until it returns `None` |
//! | waits in its own `mio::Poll`, on Unix | registers the [`Sockets`], sleeps for at most [`Sockets::timeout`], and pumps |
//!
//! Other threads end a wait with [`Sockets::waker`]. The repository's `docs/embedding/host.md` is the guide.

pub use septa_driver::mio::{Sockets, start, start_with};
