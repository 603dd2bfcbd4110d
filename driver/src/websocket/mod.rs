//! Settings of `/ws` and `/tls/ws`. A node listens on and dials `/ws` without any, and `/tls/ws` needs the feature `wss`.

#[cfg(feature = "wss")]
mod certificate;
#[cfg(any(feature = "wss", test))]
mod expiry;
#[cfg(feature = "wss")]
mod system_tls;

pub use septa_core::websocket::{Config, Error};
#[cfg(feature = "wss")]
pub use system_tls::SystemTls;
