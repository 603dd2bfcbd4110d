//! What a new connection runs on.

use std::{net::SocketAddr, sync::Arc};

use septa_core::{
    Connection as Core, Link, Multiaddr,
    connection::{Config, Congestion},
    multiaddr::Transport,
    node::{Endpoints, Path},
    noise::Credentials,
};

use super::{owner::Owner, port::Begun, quic_task::QuicTask, shared::Shared, task::ConnectionTask};
use crate::{runtime::Socket, tasks::Tasks};

pub(crate) enum Wire {
    /// A byte stream, with the transport of its addresses. Those of a circuit belong to the connection to its relay.
    Stream(Socket, Transport),
    Quic(Begun),
}

/// The addresses of a connection's socket.
#[derive(Clone, Copy)]
pub(crate) struct Ends {
    pub(crate) transport: Transport,
    pub(crate) local: SocketAddr,
    pub(crate) remote: SocketAddr,
}

impl Ends {
    pub(crate) fn local_addr(self) -> Multiaddr {
        self.transport.at(self.local)
    }

    /// The addresses of a connection with this path. On a circuit, the other end of the socket is the relay.
    pub(crate) fn endpoints(self, path: Path) -> Endpoints {
        let direct = Endpoints { local: self.local_addr(), remote: self.transport.at(self.remote) };
        path.circuit().map_or_else(|| direct.clone(), |circuit| circuit.endpoints(&direct))
    }
}

impl From<Socket> for Wire {
    fn from(socket: Socket) -> Self {
        Self::Stream(socket, Transport::Tcp)
    }
}

impl Wire {
    pub(crate) fn ends(&self) -> Ends {
        let (transport, (local, remote)) = match self {
            Self::Stream(socket, transport) => (*transport, (socket.local, socket.remote)),
            Self::Quic(begun) => (Transport::Quic, begun.ends()),
        };
        Ends { transport, local, remote }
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
            Self::Stream(socket, _) => {
                let shared = share(Core::new(link, config, credentials, now), Some(socket.writer));
                tasks.spawn_unpin("connection", ConnectionTask::new(shared.clone(), socket.reader));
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
