//! The record side of a secured connection: Noise transport messages or TLS records, in and out.
//!
//! It does not depend on frames, so it can run outside the connection: see
//! [`Connection::detach_records`](super::Connection::detach_records).

mod opener;
mod sealer;

use alloc::boxed::Box;

pub(super) use opener::End;
pub use opener::{Opened, RecordOpener};
pub use sealer::{Framed, RecordSealer};

use crate::{noise, tls};

/// Where the record side is. `framer` is `None` with Noise.
pub(super) enum Records {
    /// The handshake is not done.
    None,
    Attached {
        sides: Box<(RecordSealer, RecordOpener)>,
        framer: Option<tls::Framer>,
    },
    /// The driver has it. `inside_record` is what it last reported.
    Detached {
        inside_record: bool,
        framer: Option<tls::Framer>,
    },
}

impl Records {
    pub(super) fn of_noise(sealer: noise::Sealer, opener: noise::Opener) -> Self {
        Self::Attached {
            sides: Box::new((RecordSealer::of_noise(sealer), RecordOpener::of_noise(opener))),
            framer: None,
        }
    }

    pub(super) fn of_tls(framer: tls::Framer, sealer: tls::Sealer, opener: tls::Opener) -> Self {
        let sides = Box::new((RecordSealer::of_tls(sealer), RecordOpener::of_tls(opener)));
        Self::Attached { sides, framer: Some(framer) }
    }

    pub(super) fn framer(&self) -> Option<tls::Framer> {
        match self {
            Self::None => None,
            Self::Attached { framer, .. } | Self::Detached { framer, .. } => *framer,
        }
    }

    pub(super) fn framer_mut(&mut self) -> Option<&mut tls::Framer> {
        match self {
            Self::None => None,
            Self::Attached { framer, .. } | Self::Detached { framer, .. } => framer.as_mut(),
        }
    }

    /// Whether a record is incomplete, so that an end of input would truncate it.
    pub(super) fn is_inside_record(&self) -> bool {
        match self {
            Self::Detached { inside_record, .. } => *inside_record,
            _ => self.partial_len() > 0,
        }
    }

    pub(super) fn partial_len(&self) -> usize {
        if let Self::Attached { sides, .. } = self { sides.1.partial_len() } else { 0 }
    }

    /// The length of the incomplete record, once its header has arrived.
    pub(super) fn announced_len(&self) -> Option<usize> {
        if let Self::Attached { sides, .. } = self { sides.1.announced_len() } else { None }
    }

    /// Allocates the buffer for the incomplete record. False if the allocator has no block of `len` bytes.
    pub(super) fn try_reserve(&mut self, len: usize) -> bool {
        if let Self::Attached { sides, .. } = self { sides.1.try_reserve(len) } else { true }
    }

    pub(super) fn memory_used(&self) -> usize {
        if let Self::Attached { sides, .. } = self { sides.1.memory_used() } else { 0 }
    }
}
