//! Septa on tokio, with its defaults.

use std::{io, marker::PhantomData, sync::Arc};

use septa_core::{
    Identity, ProtocolId,
    connection::{self, Congestion, DialSecurity},
    yamux,
};
use septa_driver::{
    AcceptError, CloseReason, Connection, Endpoint, EndpointBuilder, Limits, Listener, NodeBuilder, Runtime as _,
    Stream, expected_peer,
};
use septa_race_scenarios::{Failure, Network, Scenario, Server, StreamMessages, local_ip};
use septa_tokio::TokioRuntime;

const PROTOCOL: ProtocolId = ProtocolId::from_static("/race/1");

/// What distinguishes a variant of Septa.
pub(crate) trait Setup: Send + Sync + 'static {
    const TRANSPORT: &str = "tcp/0";

    fn listen_addr() -> String {
        format!("/ip4/{}/{}", local_ip(), Self::TRANSPORT)
    }

    fn endpoint(builder: EndpointBuilder) -> EndpointBuilder {
        builder
    }

    fn node(builder: NodeBuilder) -> NodeBuilder {
        builder
    }
}

pub(crate) struct Defaults;

impl Setup for Defaults {}

pub(crate) struct OverQuic;

impl Setup for OverQuic {
    const TRANSPORT: &str = "udp/0/quic-v1";
}

pub(crate) struct WithTls;

impl Setup for WithTls {
    fn endpoint(builder: EndpointBuilder) -> EndpointBuilder {
        builder.dial_security(DialSecurity::Tls)
    }

    fn node(builder: NodeBuilder) -> NodeBuilder {
        builder.dial_security(DialSecurity::Tls)
    }
}

pub(crate) struct WithBbr<S>(PhantomData<S>);

impl<S: Setup> Setup for WithBbr<S> {
    const TRANSPORT: &str = S::TRANSPORT;

    fn endpoint(builder: EndpointBuilder) -> EndpointBuilder {
        builder.congestion(Congestion::Bbr)
    }
}

pub(crate) struct Septa<S>(Endpoint, PhantomData<S>);

impl<S: Setup> Septa<S> {
    fn build(adjust: fn(EndpointBuilder) -> EndpointBuilder) -> Result<Self, Failure> {
        let identity = Identity::generate(TokioRuntime::current()?.seed());
        let builder = S::endpoint(adjust(Endpoint::builder(identity).serve([PROTOCOL])));
        Ok(Self(septa_tokio::build(builder)?, PhantomData))
    }
}

/// Allows more connections and streams than `--scale` opens, and a full window for each.
fn raise_limits(builder: EndpointBuilder) -> EndpointBuilder {
    const MAX: usize = 16 * 1024;
    let budget = 2 * MAX * yamux::INITIAL_WINDOW as usize;
    let memory = yamux::MemoryPool::new(yamux::MemoryLimits { hard_cap: budget, ..Default::default() });
    let yamux = Arc::new(yamux::Config { max_streams: MAX, memory_budget: budget, memory, ..Default::default() });
    builder
        .limits(Limits { max_connections: MAX, ..Default::default() })
        .connection_config(connection::Config { yamux, ..Default::default() })
}

impl<S: Setup> Network for Septa<S> {
    type Connection = Connection;
    type Stream = Stream;
    type Messages = StreamMessages<Self>;

    fn new() -> Result<Self, Failure> {
        Self::build(|builder| builder)
    }

    fn for_scenario(scenario: Scenario) -> Result<Self, Failure> {
        if scenario == Scenario::Scale { Self::build(raise_limits) } else { Self::new() }
    }

    async fn listen(&self, server: Arc<Server>) -> Result<String, Failure> {
        let listener = self.0.listen(&S::listen_addr().parse()?).await?;
        let address = listener.local_addr().with_peer(self.0.peer_id())?;
        tokio::spawn(accept::<S>(listener, server));
        Ok(address.to_string())
    }

    async fn dial(&self, address: &str) -> Result<Connection, Failure> {
        let address = address.parse()?;
        Ok(self.0.connect(&address, expected_peer(&address)?).await?)
    }

    async fn open(connection: &Connection) -> Result<Stream, Failure> {
        Ok(connection.open_stream(&[PROTOCOL]).await?)
    }

    async fn send(stream: &mut Stream, message: &[u8]) -> io::Result<()> {
        stream.send(message).await.map_err(io::Error::other)
    }

    async fn messages(&self, address: &str) -> Result<StreamMessages<Self>, Failure> {
        StreamMessages::dial(self, address).await
    }

    async fn close(connection: Connection) -> Result<(), Failure> {
        connection.close(0);
        match connection.closed().await {
            CloseReason::Local => Ok(()),
            reason => Err(format!("the connection was lost: {reason}").into()),
        }
    }
}

async fn accept<S: Setup>(listener: Listener, server: Arc<Server>) {
    loop {
        match listener.accept().await {
            Ok(connection) => drop(tokio::spawn(serve::<S>(connection, server.clone()))),
            Err(AcceptError::ShutDown) => return,
            Err(error) => server.failed(error),
        }
    }
}

async fn serve<S: Setup>(connection: Connection, server: Arc<Server>) {
    let _counted = server.connection();
    let reason = loop {
        match connection.accept_stream().await {
            Ok(stream) => {
                let server = server.clone();
                tokio::spawn(async move { server.serve::<Septa<S>>(stream).await });
            }
            Err(reason) => break reason,
        }
    };
    if !matches!(reason, CloseReason::Remote { code: 0 }) {
        server.failed(format_args!("a connection was lost: {reason}"));
    }
}
