//! Publish and subscribe with gossipsub (feature `gossip`).
//!
//! Build a `Mesh` on a node, and subscribe to a `Topic`. With the feature `discovery`, the mesh also finds peers.
//! On a [`Host`](crate::host::Host), run a [`HostMesh`] instead.

pub use septa_core::group::{Group, Key};
#[cfg(feature = "async")]
pub use septa_driver::mesh::{Mesh, MeshBuilder, Topic, TopicOptions, TypedTopic};
pub use septa_mesh::{
    gossip::{Config, FLOODSUB, IdFunction, PublishError as Refusal, Scoring, Signing, TopicScoring, Verdict},
    topics::{Event as HostEvent, Mesh as HostMesh, Message, PeerChange, PublishError, RecvError},
};

/// Further types that the methods of this module take or return.
pub mod types {
    #[cfg(feature = "async")]
    pub use septa_driver::mesh::BuildError;
    pub use septa_mesh::{
        bootstrap::{Config as BootstrapConfig, LookupId},
        discovery::Config as DiscoveryConfig,
        exchange::Config as ExchangeConfig,
        gossip::{
            Gossip, IdInput, Loss, Memory, Reason, Stats, SubscribeError as GossipSubscribeError, TopicConfig,
            wire::{IdForm, MessageId, Origin},
        },
        mdns::{Config as MdnsConfig, Interface, Service},
        topics::{
            Closed, Diagnosis, MeshBuilder as HostMeshBuilder, Notice, StartError, SubscribeError, Ticket,
            TopicOptions as HostTopicOptions,
        },
    };
}
