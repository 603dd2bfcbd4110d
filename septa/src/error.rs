//! The errors of nodes and hosts, for code that matches on them. `?` turns each into an [`Error`](crate::Error).
//!
//! The most common ones are also at the root of the crate. Those of topics, the DHT and the other protocols are in their modules.

#[cfg(feature = "typed")]
pub use septa_core::node::book_file::Error as BookFileError;
pub use septa_core::{
    InvalidConfig, InvalidPeerId, InvalidProtocolId,
    channel::{ChannelError, handshake::Rejection},
    connection::{DenyReason, HandshakeError, NoRoom, OpenError as HostOpenError, TransmitError},
    crypto::OpenFailed,
    group::{InvalidKey as InvalidGroupKey, Refusal as GroupRefusal},
    hints::without_hint,
    host::{BuildError as HostBuildError, PingError as HostPingError},
    identity::{BadSignature, Error as KeyError},
    machine::AcceptError,
    multiaddr::Error as MultiaddrError,
    node::{BansFull, BookError, DialError, InvalidPrefix, KeepError, SetBackoffError},
    noise::Error as NoiseError,
    peer_record::{Error as PeerRecordError, SealError},
    pnet::InvalidSwarmKey,
    protobuf::Error as ProtobufError,
    protocol::identify::EncodeError as InfoError,
    requests::{Refusal, RequestsError, RespondError},
};
pub use septa_core::{channel::SendError, requests::RequestError};
#[cfg(feature = "async")]
pub use septa_driver::{
    IdentifyError, OpenStreamError, PerfError, PingError,
    adapter::{BuildError as StartError, IdentityError},
    node::{BanError, BuildError, PeerError, ShutDown},
    runtime::Elapsed,
    storage::StorageError,
};

#[doc(no_inline)]
pub use crate::{AddressError, FormatError, ReadError, TrySendError, WriteError};
#[cfg(feature = "async")]
#[doc(no_inline)]
pub use crate::{ListenError, OpenError, ReachError, ShutdownError, TypedStreamError};
