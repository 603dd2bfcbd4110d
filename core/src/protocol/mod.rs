//! The standard libp2p protocols, each as a small state machine on one stream.
//!
//! Create a state machine once multistream-select has agreed on its `PROTOCOL`, and pass it the bytes that the stream
//! receives. Poll it for output, for its deadline, and for when to finish the sending half. After an error, reset the
//! stream. The connection is not affected.

pub mod identify;
pub mod perf;
pub mod ping;
#[cfg(test)]
mod tests;
