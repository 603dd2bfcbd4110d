//! What a new connection runs on.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use septa_core::{
    Connection as Core, Link, Multiaddr,
    connection::{Config, Congestion},
    multiaddr::Transport,
    node::{Endpoints, Path},
    noise::Credentials,
};

use super::{owner::Owner, port::Begun, quic_task::QuicTask, shared::Shared, task::ConnectionTask};
use crate::{
    pipe::Pipe,
    runtime::{Socket, SocketReader, SocketWriter},
    tasks::Tasks,
};

pub(crate) enum Wire {
    /// A byte stream. The addresses of a circuit are those of the connection to its relay.
    Stream {
        reader: Box<dyn SocketReader>,
        writer: Box<dyn SocketWriter>,
        ends: Ends,
    },
    Quic(Begun),
}

/// The addresses of a connection.
#[derive(Clone)]
pub(crate) enum Ends {
    Socket {
        transport: Transport,
        local: SocketAddr,
        remote: SocketAddr,
    },
    /// Those of a stream that the application has supplied. They need not have an IP.
    Named(Arc<Endpoints>),
}

impl Ends {
    pub(crate) fn local_addr(&self) -> Multiaddr {
        match self {
            Self::Socket { transport, local, .. } => transport.at(*local),
            Self::Named(endpoints) => endpoints.local.clone(),
        }
    }

    pub(crate) fn remote_addr(&self) -> Multiaddr {
        match self {
            Self::Socket { transport, remote, .. } => transport.at(*remote),
            Self::Named(endpoints) => endpoints.remote.clone(),
        }
    }

    /// The addresses of a connection with this path. On a circuit, the other end of the socket is the relay.
    pub(crate) fn endpoints(&self, path: Path) -> Endpoints {
        let direct = Endpoints { local: self.local_addr(), remote: self.remote_addr() };
        path.circuit().map_or_else(|| direct.clone(), |circuit| circuit.endpoints(&direct))
    }

    pub(crate) fn local_ip(&self) -> Option<IpAddr> {
        match self {
            Self::Socket { local, .. } => Some(local.ip()),
            Self::Named(_) => None,
        }
    }

    pub(crate) fn is_quic(&self) -> bool {
        matches!(self, Self::Socket { transport: Transport::Quic, .. })
    }
}

impl From<Socket> for Wire {
    fn from(Socket { reader, writer, local, remote }: Socket) -> Self {
        Self::Stream { reader, writer, ends: Ends::Socket { transport: Transport::Tcp, local, remote } }
    }
}

impl Wire {
    pub(crate) fn piped(pipe: Pipe, endpoints: Endpoints) -> Self {
        let (reader, writer) = pipe.split();
        Self::Stream { reader, writer, ends: Ends::Named(Arc::new(endpoints)) }
    }

    pub(crate) fn ends(&self) -> Ends {
        match self {
            Self::Stream { ends, .. } => ends.clone(),
            Self::Quic(begun) => {
                let (local, remote) = begun.ends();
                Ends::Socket { transport: Transport::Quic, local, remote }
            }
        }
    }

    /// Sets up the connection, calls `prepare` with it, and then spawns its task.
    pub(crate) fn start(
        self,
        (link, config, credentials): (Link, Arc<Config>, Arc<Credentials>),
        congestion: Option<Congestion>,
        owner: Box<dyn Owner>,
        tasks: &Arc<Tasks>,
        prepare: impl FnOnce(&Arc<Shared>),
    ) -> Arc<Shared> {
        let ends = self.ends();
        let now = tasks.runtime.now();
        let share = |core, writer| {
            let shared = Shared::new(owner, tasks.clone(), ends, core, writer);
            prepare(&shared);
            shared
        };

        match self {
            Self::Stream { reader, writer, .. } => {
                let shared = share(Core::new(link, config, credentials, now), Some(writer));
                tasks.spawn_unpin("connection", ConnectionTask::new(shared.clone(), reader));
                shared
            }
            Self::Quic(Begun { pending, mut place }) => {
                let shared = share(
                    Core::over_quic(link, config, credentials, now, (pending, place.new_key()), congestion),
                    None,
                );
                tasks.spawn_unpin("connection", QuicTask::new(shared.clone(), place));
                shared
            }
        }
    }
}
