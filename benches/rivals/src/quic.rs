//! quinn with AES-128-GCM.

use std::{
    io,
    marker::PhantomData,
    net::UdpSocket,
    sync::{Arc, OnceLock},
};

use quinn::{
    ClientConfig, Connection, ConnectionError, Endpoint, EndpointConfig, Incoming, RecvStream, SendStream,
    ServerConfig, TokioRuntime, TransportConfig,
    congestion::BbrConfig,
    crypto::rustls::{QuicClientConfig, QuicServerConfig},
};
use septa_race_scenarios::{Failure, Framed, Network, Server, count_frames, local_ip};
use socket2::SockRef;
use tokio::io::{Join, join};
use tokio_util::compat::{Compat, TokioAsyncReadCompatExt as _};

use crate::{
    certificate::{Certificate, SERVER_NAME, socket_of},
    profile::Profile,
};

/// quinn passes up to ten datagrams to the kernel at once, and together they must stay below 64 KiB.
const JUMBO_LEN: u16 = 6500;
/// With the default size, the kernel drops datagrams in a transfer. It caps this at `net.core.rmem_max`.
const SOCKET_BUFFER: usize = 4 << 20;

pub(crate) struct Quic<P> {
    endpoint: Endpoint,
    client: OnceLock<ClientConfig>,
    profile: PhantomData<P>,
}

impl<P: Profile> Network for Quic<P> {
    type Connection = Connection;
    type Stream = Compat<Join<RecvStream, SendStream>>;
    type Messages = Framed<Self>;

    fn new() -> Result<Self, Failure> {
        let socket = UdpSocket::bind((local_ip(), 0))?;
        SockRef::from(&socket).set_recv_buffer_size(SOCKET_BUFFER)?;
        SockRef::from(&socket).set_send_buffer_size(SOCKET_BUFFER)?;
        let mut config = EndpointConfig::default();
        if P::JUMBO {
            config.max_udp_payload_size(JUMBO_LEN)?;
        }
        Ok(Self {
            endpoint: Endpoint::new(config, None, socket, Arc::new(TokioRuntime))?,
            client: OnceLock::new(),
            profile: PhantomData,
        })
    }

    async fn listen(&self, server: Arc<Server>) -> Result<String, Failure> {
        let certificate = Certificate::generate()?;
        let crypto = QuicServerConfig::try_from(certificate.server_config::<P>()?)?;
        let mut config = ServerConfig::with_crypto(Arc::new(crypto));
        config.transport_config(transport::<P>());
        let endpoint = self.endpoint.clone();
        endpoint.set_server_config(Some(config));
        tokio::spawn(async move {
            while let Some(incoming) = endpoint.accept().await {
                tokio::spawn(serve::<P>(incoming, server.clone()));
            }
        });
        Ok(certificate.address(self.endpoint.local_addr()?))
    }

    async fn dial(&self, address: &str) -> Result<Connection, Failure> {
        let config = match self.client.get() {
            Some(config) => config,
            None => {
                let crypto = QuicClientConfig::try_from(Certificate::from_address(address)?.client_config::<P>()?)?;
                let mut config = ClientConfig::new(Arc::new(crypto));
                config.transport_config(transport::<P>());
                self.client.get_or_init(|| config)
            }
        };
        let connecting = self.endpoint.connect_with(config.clone(), socket_of(address)?, SERVER_NAME)?;
        Ok(connecting.await?)
    }

    async fn open(connection: &Connection) -> Result<Self::Stream, Failure> {
        let (send, receive) = connection.open_bi().await?;
        Ok(join(receive, send).compat())
    }

    async fn messages(&self, address: &str) -> Result<Framed<Self>, Failure> {
        Framed::dial(self, address).await
    }

    async fn count_messages(stream: &mut Self::Stream, _: usize) -> io::Result<u64> {
        count_frames(stream).await
    }

    async fn close(connection: Connection) -> Result<(), Failure> {
        connection.close(0_u32.into(), &[]);
        match connection.closed().await {
            ConnectionError::LocallyClosed => Ok(()),
            reason => Err(format!("the connection was lost: {reason}").into()),
        }
    }
}

fn transport<P: Profile>() -> Arc<TransportConfig> {
    let mut config = TransportConfig::default();
    // quinn allocates state for each stream that the peer can open.
    config.max_concurrent_uni_streams(0_u32.into());
    if P::BBR {
        config.congestion_controller_factory(Arc::new(BbrConfig::default()));
    }
    if P::JUMBO {
        config.initial_mtu(JUMBO_LEN).mtu_discovery_config(None);
    }
    Arc::new(config)
}

async fn serve<P: Profile>(incoming: Incoming, server: Arc<Server>) {
    let connection = match incoming.await {
        Ok(connection) => connection,
        Err(error) => return server.failed(error),
    };
    let _counted = server.connection();
    let reason = loop {
        match connection.accept_bi().await {
            Ok((send, receive)) => {
                let server = server.clone();
                tokio::spawn(async move { server.serve::<Quic<P>>(join(receive, send).compat()).await });
            }
            Err(reason) => break reason,
        }
    };
    if !matches!(reason, ConnectionError::ApplicationClosed(_)) {
        server.failed(format_args!("a connection was lost: {reason}"));
    }
}
