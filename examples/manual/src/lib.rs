//! Compiles and runs the programs of the manual as doctests, with the dependencies that a reader has.

// Nodes. The tests of examples/chat and examples/counter compare their pages with their files.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/nodes.md")]
struct Nodes;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/delivery.md")]
struct Delivery;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/load.md")]
struct Load;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/observing.md")]
struct Observing;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/tls.md")]
struct Tls;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/networks.md")]
struct Networks;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/quic.md")]
struct Quic;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/websocket.md")]
struct WebSocket;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/nat.md")]
struct Nat;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/carriers.md")]
struct Carriers;

// Messages and fuzzing.

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/messages.md")]
struct Messages;

// Simulating.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/simulating.md")]
struct Simulating;

#[cfg(all(doctest, target_os = "linux"))]
#[doc = include_str!("../../../docs/guide/simulating-tokio.md")]
struct SimulatingTokio;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/rare-bugs.md")]
struct RareBugs;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/histories.md")]
struct Histories;

// Embedding.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/embedding/host.md")]
struct Host;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/embedding/connection.md")]
struct Connection;

// Topics, content and clusters.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/topics.md")]
struct Topics;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/discovery.md")]
struct Discovery;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/dht.md")]
struct Dht;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/content.md")]
struct Content;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/cluster.md")]
struct Cluster;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/guide/snapshots.md")]
struct Snapshots;

// The reference.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/reference/limits.md")]
struct Limits;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/reference/failures.md")]
struct Failures;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/cli/monitoring.md")]
struct Monitoring;
