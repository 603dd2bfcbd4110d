//! The errors of an offer.

use septa_mesh::offer::{Reason, SenderError};

use crate::content::ContentError;

/// Why a file or folder was not sent or received.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OfferError {
    /// The sender at the address has another code, or every sender that was found.
    #[error("wrong code: a sender was found, but it has another one")]
    WrongCode,
    /// The sender was not found, or has left.
    #[error(transparent)]
    Sender(#[from] SenderError),
    /// No receiver has come within the [`LIFETIME`](super::LIFETIME).
    #[error("the code has expired after a day")]
    Expired,
    /// The files cannot be read, fetched or saved, or the node was shut down.
    #[error(transparent)]
    Content(#[from] ContentError),
}

septa_core::error_hints!(OfferError {
    Self::Sender(error) => error.hint()?,
    Self::Content(error) => error.hint()?,
});

impl OfferError {
    /// Returns what a receiver that has this error tells the sender.
    pub fn reason(&self) -> Reason {
        match self {
            Self::Content(ContentError::Exists(_)) => Reason::Exists,
            Self::Content(ContentError::DiskFull(_)) => Reason::DiskFull,
            Self::Content(ContentError::Io { .. } | ContentError::InUse(_)) => Reason::CannotWrite,
            _ => Reason::Other,
        }
    }
}
