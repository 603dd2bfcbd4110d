//! What a Septa node needs to speak with a node of Glueberry, the Go library: its handshake, its frames and its second
//! layer of encryption. `docs/reference/glueberry.md` explains them.

mod frame;
mod handshake;
mod stream_key;

pub use frame::{MAX_FRAME_LEN, frame, unframe};
pub use handshake::{HANDSHAKE, HandshakeError, greet};
pub use stream_key::{NONCE_LEN, StreamKey};
