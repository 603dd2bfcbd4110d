//! The receiver's request and the sender's response. Each begins with its kind; numbers have 8 bytes, big-endian.

use alloc::string::String;

use bytes::Bytes;
use septa_core::{ProtocolId, machine::Limits};

use crate::{
    folder::{Manifest, check_name},
    hash::{ContentId, MAX_SIZE},
};

/// The protocol of an offer.
pub const PROTOCOL: ProtocolId = ProtocolId::from_static("/septa/offer/1.0.0");

/// Set in the number of a request. A sender of 0.1.2 names its manifest only then.
const READS_MANIFESTS: u64 = 1 << 63;

pub(super) fn limits() -> Limits {
    Limits { max_message_len: 16, max_answer_len: 512, max_inbound_per_peer: 8, ..Limits::default() }
}

/// The file or folder of a sender.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Offer {
    /// Its name, which passes [`check_name`].
    pub name: String,
    /// Whether it can be fetched.
    pub stage: Stage,
}

/// The state of an [`Offer`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// The sender is still computing the id.
    Hashing {
        /// Bytes that are hashed.
        done: u64,
        /// The size in bytes; 0 while it is unknown.
        total: u64,
    },
    /// The content can be fetched from the sender.
    Ready {
        /// The id.
        id: ContentId,
        /// The size in bytes, at most [`MAX_SIZE`].
        size: u64,
    },
    /// The sender was stopped, or has failed.
    Withdrawn,
    /// The files have changed since they were hashed.
    Changed,
}

/// Why a receiver has given up. It is a number on the wire, so that the sender learns no path.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Reason {
    /// Also a reason of a later version.
    #[error("it has failed, and its screen shows why")]
    Other,
    /// Its user has stopped it.
    #[error("it was interrupted")]
    Interrupted,
    /// The destination exists.
    #[error("it has a file or folder of that name already")]
    Exists,
    /// It takes a name that begins with a dot only if its user asks for it.
    #[error("it saves a hidden name only with --out")]
    HiddenName,
    /// Its disk is full.
    #[error("its disk is full")]
    DiskFull,
    /// It cannot write to the destination.
    #[error("it cannot write to its destination")]
    CannotWrite,
}

const REASONS: [Reason; 5] =
    [Reason::Interrupted, Reason::Exists, Reason::HiddenName, Reason::DiskFull, Reason::CannotWrite];

/// The request of a receiver.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Report {
    /// It has this many bytes.
    Has(u64),
    Saved,
    GaveUp(Reason),
}

impl Report {
    pub(crate) fn encode(self) -> Bytes {
        match self {
            Self::Has(done) => [&[0][..], &(done | READS_MANIFESTS).to_be_bytes()].concat().into(),
            Self::Saved => Bytes::from_static(&[1]),
            Self::GaveUp(reason) => Bytes::copy_from_slice(&[2, reason as u8]),
        }
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        match bytes {
            [0, done @ ..] => Some(Self::Has(u64::from_be_bytes(done.try_into().ok()?) & !READS_MANIFESTS)),
            [1] => Some(Self::Saved),
            [2, number] => {
                Some(Self::GaveUp(REASONS.into_iter().find(|it| *it as u8 == *number).unwrap_or(Reason::Other)))
            }
            _ => None,
        }
    }
}

/// The response of a sender.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Response {
    pub(crate) offer: Offer,
    /// The id and the size of the manifest, once there is one. An offer that is ready has it.
    pub(crate) manifest: Option<(ContentId, u64)>,
}

impl Response {
    pub(crate) fn encode(&self) -> Bytes {
        let offer = self.offer.encode();
        match self.manifest {
            None => [&[4], &offer[..]].concat().into(),
            Some((id, size)) => [&[5][..], id.as_bytes(), &size.to_be_bytes(), &offer].concat().into(),
        }
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (manifest, rest) = match bytes {
            [4, rest @ ..] => (None, rest),
            [5, rest @ ..] => {
                let mut rest = rest;
                let id = ContentId::from_bytes(take(&mut rest)?);
                let size = take_size(&mut rest).filter(|size| *size <= Manifest::MAX_LEN as u64)?;
                (Some((id, size)), rest)
            }
            _ => return None,
        };
        let offer = Offer::decode(rest)?;
        let lacks_manifest = manifest.is_none() && matches!(offer.stage, Stage::Ready { .. });
        (!lacks_manifest).then_some(Self { offer, manifest })
    }
}

impl Offer {
    pub(crate) fn encode(&self) -> Bytes {
        let name = self.name.as_bytes();
        Bytes::from(match self.stage {
            Stage::Hashing { done, total } => [&[0][..], &done.to_be_bytes(), &total.to_be_bytes(), name].concat(),
            Stage::Ready { id, size } => [&[1][..], id.as_bytes(), &size.to_be_bytes(), name].concat(),
            Stage::Withdrawn => [&[2], name].concat(),
            Stage::Changed => [&[3], name].concat(),
        })
    }

    pub(crate) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let rest = &mut bytes;
        let stage = match take::<1>(rest)? {
            [0] => Stage::Hashing { done: take_size(rest)?, total: take_size(rest)? },
            [1] => Stage::Ready { id: ContentId::from_bytes(take(rest)?), size: take_size(rest)? },
            [2] => Stage::Withdrawn,
            [3] => Stage::Changed,
            _ => return None,
        };
        let name = str::from_utf8(rest).ok().filter(|name| check_name(name).is_ok())?;
        Some(Self { name: name.into(), stage })
    }
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

fn take_size(bytes: &mut &[u8]) -> Option<u64> {
    take(bytes).map(u64::from_be_bytes).filter(|size| *size <= MAX_SIZE)
}
