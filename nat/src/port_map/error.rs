//! Why a port is not mapped.

use alloc::string::String;
use core::net::Ipv4Addr;

/// Why a port is not mapped. It holds no text of the router.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PortMapError {
    /// Port mapping was not turned on, or has been shut down.
    #[error("port mapping is off, or the node was shut down")]
    Off,
    /// No listener accepts connections that come from the router.
    #[error("nothing listens on the IPv4 address that faces the router (listen on 0.0.0.0)")]
    NoListener,
    /// The default route was not found, for this reason.
    #[error("no IPv4 route to the Internet was found: {0}")]
    NoRoute(String),
    /// The search has found no router.
    #[error("no router responds to UPnP or NAT-PMP (turn one of them on in the router's settings, or use a relay)")]
    NoRouter,
    /// The search has found no router, and the system has named no gateway. NAT-PMP was tried at this address.
    #[error(
        "no router responds to UPnP; the gateway is unknown, so NAT-PMP was tried only at {0} (turn UPnP on in the router's settings, or use a relay)"
    )]
    UnknownGateway(Ipv4Addr),
    /// The router refuses even to name its external address.
    #[error("the router does not allow port mapping (allow it in the router's settings, or use a relay)")]
    NotAllowed,
    /// A request has failed for this reason, without a valid response.
    #[error("a request to the router has failed: {0}")]
    Failed(String),
    /// The router names no external address. Some conceal a private one.
    #[error("the router has no public address (it is offline, or behind another NAT, which needs a relay)")]
    NoExternalIp,
    /// The router's external address is not public.
    #[error("the router is behind another NAT, at {0} (use a relay)")]
    DoubleNat(Ipv4Addr),
    /// The router has refused a mapping.
    #[error("the router refuses to forward port {port}, with error {code} (allow it in the router's settings)")]
    Refused {
        /// The listener's port.
        port: u16,
        /// The result code of NAT-PMP, or from 400 on the error code of UPnP.
        code: u16,
    },
    /// The router has not confirmed that it no longer forwards this external port.
    #[error("the router may still forward its port {0} (if that does not expire, remove it in the router's settings)")]
    NotRemoved(u16),
}

impl PortMapError {
    pub(super) fn invalid_response() -> Self {
        Self::Failed("its response is invalid".into())
    }
}
