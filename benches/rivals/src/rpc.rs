//! Calls with tarpc: bincode over TLS, with a task for each request.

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
    profile::Aes,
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
        let acceptor = TlsAcceptor::from(Arc::new(certificate.server_config::<Aes>()?));
        let listener = TcpListener::bind((local_ip(), 0)).await?;
        let address = certificate.address(listener.local_addr()?);

        tokio::spawn(async move {
            if let Err(error) = serve(listener, acceptor, Service(server.clone())).await {
                server.failed(error);
            }
        });
        Ok(address)
    }

    async fn dial(address: &str) -> Result<Self, Failure> {
        let connector = TlsConnector::from(Arc::new(Certificate::from_address(address)?.client_config::<Aes>()?));
        let socket = TcpStream::connect(socket_of(address)?).await?;
        socket.set_nodelay(true)?;

        let stream = connector.connect(SERVER_NAME.try_into()?, socket).await?;
        Ok(Self(JobsClient::new(client::Config::default(), Transport::from((stream, Bincode::default()))).spawn()))
    }

    async fn call(&self, job: Job) -> Result<Job, Failure> {
        Ok(self.0.mirror(context::current(), job).await?)
    }
}

async fn serve(listener: TcpListener, acceptor: TlsAcceptor, service: Service) -> Result<(), Failure> {
    let (socket, _) = listener.accept().await?;
    socket.set_nodelay(true)?;

    let transport = Transport::from((acceptor.accept(socket).await?, Bincode::default()));
    BaseChannel::with_defaults(transport).execute(service.serve()).for_each(spawn).await;
    Ok(())
}

async fn spawn(handler: impl Future<Output = ()> + Send + 'static) {
    tokio::spawn(handler);
}
