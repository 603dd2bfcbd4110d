//! Calls with tarpc: bincode over mutual TLS, with a task for each request.

use std::sync::Arc;

use futures_util::StreamExt as _;
use septa_race_scenarios::{Calls, Failure, Job, Server, local_ip};
use tarpc::{
    client, context,
    serde_transport::Transport,
    server::{BaseChannel, Channel as _},
    tokio_serde::formats::Bincode,
};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::{
    certificate::{Certificate, SERVER_NAME, socket_of},
    profile::Mutual,
};

#[tarpc::service]
trait Jobs {
    async fn mirror(job: Job) -> Job;
}

#[derive(Clone)]
struct Service(Arc<Server>);

impl Jobs for Service {
    async fn mirror(self, _: context::Context, job: Job) -> Job {
        self.0.mirror(job)
    }
}

pub(crate) struct Tarpc(JobsClient);

impl Calls for Tarpc {
    async fn listen(server: Arc<Server>) -> Result<String, Failure> {
        let certificate = Certificate::generate()?;
        let acceptor = TlsAcceptor::from(Arc::new(certificate.server_config::<Mutual>()?));
        let listener = TcpListener::bind((local_ip(), 0)).await?;
        let address = certificate.address(listener.local_addr()?);

        tokio::spawn(async move {
            if let Err(error) = accept(listener, acceptor, Service(server.clone())).await {
                server.failed(error);
            }
        });
        Ok(address)
    }

    async fn dial(address: &str) -> Result<Self, Failure> {
        let connector = TlsConnector::from(Arc::new(Certificate::from_address(address)?.client_config::<Mutual>()?));
        let socket = TcpStream::connect(socket_of(address)?).await?;
        socket.set_nodelay(true)?;

        let stream = connector.connect(SERVER_NAME.try_into()?, socket).await?;
        Ok(Self(JobsClient::new(client::Config::default(), Transport::from((stream, Bincode::default()))).spawn()))
    }

    async fn call(&self, job: Job) -> Result<Job, Failure> {
        Ok(self.0.mirror(context::current(), job).await?)
    }
}

async fn accept(listener: TcpListener, acceptor: TlsAcceptor, service: Service) -> Result<(), Failure> {
    loop {
        let (socket, _) = listener.accept().await?;
        socket.set_nodelay(true)?;

        let transport = Transport::from((acceptor.accept(socket).await?, Bincode::default()));
        tokio::spawn(BaseChannel::with_defaults(transport).execute(service.clone().serve()).for_each(spawn));
    }
}

async fn spawn(handler: impl Future<Output = ()> + Send + 'static) {
    tokio::spawn(handler);
}
