//! Ping, identify and perf: answers peers without the application, and queries them on its behalf.

mod api;
mod identify;
mod perf;
mod ping;
mod pinging;
mod shared_response;

use std::{sync::Arc, time::Duration};

use septa_core::{
    ProtocolId,
    connection::{ReadError, StreamId},
    protocol,
    protocol::identify::{PushSchedule, RemoteInfo},
};

pub(crate) use self::identify::{IdentifyProgress, identify_changed, identify_in_task, identify_progress_after};
use self::{identify::IdentifyRequest, pinging::Pings};
use crate::{
    connection::{Extension, Inner, Route, Shared, Stream},
    error::OpenStreamError,
};

/// Maximum number of inbound identify streams at the same time on one connection; further ones are reset. Stops a peer
/// that opens many from making this node hold a response for each.
const MAX_IDENTIFY_STREAMS: usize = 10;
/// How long to wait for the peer to finish a stream that is no longer needed.
const GOODBYE: Duration = Duration::from_secs(1);

/// A protocol that the endpoint itself serves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Service {
    Ping,
    Identify,
    IdentifyPush,
    Perf { max_download: u64 },
}

/// The services that an endpoint offers.
#[derive(Clone, Copy)]
pub(crate) struct Services {
    /// `None` if perf is not served.
    pub(crate) max_perf_download: Option<u64>,
}

impl Services {
    /// The protocols of these services.
    pub(crate) fn protocols(self) -> Vec<ProtocolId> {
        let always = [protocol::ping::PROTOCOL, protocol::identify::PROTOCOL, protocol::identify::PUSH_PROTOCOL];
        always.into_iter().chain(self.max_perf_download.map(|_| protocol::perf::PROTOCOL)).collect()
    }

    /// Decides whether a service takes an inbound stream. If so, it counts until it is [answered](Self::answer).
    pub(crate) fn route(self, protocol: &ProtocolId, extension: &mut Extension) -> Route {
        let Some(service) = self.find(protocol) else { return Route::Application };
        let (count, max) = extension.get_or_default::<ServiceState>().counts.entry(service);
        if usize::from(*count) >= max {
            return Route::Refuse;
        }
        *count += 1;
        Route::Service
    }

    /// Answers an inbound stream in a task of its own.
    pub(crate) fn answer(self, shared: &Arc<Shared>, id: StreamId, protocol: &ProtocolId) {
        let stream = Stream::of_service(shared, id);
        let Some(service) = self.find(protocol) else { return };
        let answered = Answered { shared: shared.clone(), service };
        let tasks = &shared.tasks;
        match service {
            Service::Ping => tasks.spawn("ping", async move { ping::answer(&answered, stream).await }),
            Service::Identify => tasks.spawn("identify", async move { identify::answer(&answered, stream).await }),
            Service::IdentifyPush => {
                // Taken now rather than when the task first runs, so that pushes stay in order of arrival.
                let ticket = identify::ticket(shared);
                tasks.spawn("identify push", async move { identify::answer_push(&answered, ticket, stream).await });
            }
            Service::Perf { max_download } => {
                tasks.spawn("perf", async move { perf::answer(&answered, max_download, stream).await });
            }
        }
    }

    fn find(self, protocol: &ProtocolId) -> Option<Service> {
        match self.max_perf_download {
            _ if *protocol == protocol::ping::PROTOCOL => Some(Service::Ping),
            _ if *protocol == protocol::identify::PROTOCOL => Some(Service::Identify),
            _ if *protocol == protocol::identify::PUSH_PROTOCOL => Some(Service::IdentifyPush),
            Some(max_download) if *protocol == protocol::perf::PROTOCOL => Some(Service::Perf { max_download }),
            _ => None,
        }
    }
}

/// The services' state of one connection, kept in its [`Extension`].
#[derive(Debug, Default)]
struct ServiceState {
    counts: ServiceCounts,
    /// The peer's identify information. Boxed, because most connections never receive any.
    remote: Option<Box<RemoteInfo>>,
    push: PushSchedule,
    /// Queries to the peer. Boxed, because usually there are none.
    pings: Option<Box<Pings>>,
    request: Option<Arc<IdentifyRequest>>,
    /// Whether an identify query has failed on the connection.
    has_identify_failed: bool,
}

impl ServiceState {
    /// The peer's identify information, if it has sent any.
    fn remote_identify(&self) -> Option<&RemoteInfo> {
        self.remote.as_deref().filter(|remote| remote.revision() > 0)
    }
}

impl Inner {
    fn services(&mut self) -> &mut ServiceState {
        self.extension.get_or_default()
    }
}

/// The number of active streams of one connection for each service.
#[derive(Debug, Default)]
struct ServiceCounts {
    ping: u16,
    identify: u16,
    identify_push: u16,
    perf: u16,
}

impl ServiceCounts {
    /// The current and the maximum number of streams.
    fn entry(&mut self, service: Service) -> (&mut u16, usize) {
        match service {
            Service::Ping => (&mut self.ping, protocol::ping::MAX_INBOUND_STREAMS),
            Service::Identify => (&mut self.identify, MAX_IDENTIFY_STREAMS),
            Service::IdentifyPush => (&mut self.identify_push, protocol::identify::MAX_INBOUND_PUSHES),
            Service::Perf { .. } => (&mut self.perf, protocol::perf::MAX_INBOUND_STREAMS),
        }
    }
}

fn refused_or<E>(error: ReadError, open: fn(OpenStreamError) -> E, read: fn(ReadError) -> E) -> E {
    match error {
        ReadError::Refused(reason) => open(OpenStreamError::Refused(reason)),
        error => read(error),
    }
}

/// An active stream of a service. Dropping it updates the count, however the task ends.
struct Answered {
    shared: Arc<Shared>,
    service: Service,
}

impl Drop for Answered {
    fn drop(&mut self) {
        self.shared.update(|inner| *inner.services().counts.entry(self.service).0 -= 1);
    }
}
