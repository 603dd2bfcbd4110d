//! Calls with tonic: protobuf in HTTP/2 over mutual TLS, with its defaults.
#![allow(unreachable_pub, reason = "the generated code is public, and needs a public message")]

use std::{net::SocketAddr, sync::Arc};

use septa_race_scenarios::{Calls, Failure, Job, Server, local_ip};
use tonic::{
    Request, Response, Status,
    transport::{self, Channel, ClientTlsConfig, Endpoint, Identity, ServerTlsConfig, server::TcpIncoming},
};

use crate::certificate::{Certificate, SERVER_NAME, socket_of};

include!(concat!(env!("OUT_DIR"), "/race.Jobs.rs"));

#[derive(Clone, prost::Message)]
pub struct Message {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(bytes = "vec", tag = "3")]
    list: Vec<u8>,
    #[prost(bytes = "bytes", tag = "4")]
    bytes: prost::bytes::Bytes,
}

struct Service(Arc<Server>);

#[tonic::async_trait]
impl jobs_server::Jobs for Service {
    async fn mirror(&self, request: Request<Message>) -> Result<Response<Message>, Status> {
        Ok(Response::new(self.0.mirror(request.into_inner())))
    }
}

pub(crate) struct Tonic(jobs_client::JobsClient<Channel>);

impl Calls for Tonic {
    async fn listen(server: Arc<Server>) -> Result<String, Failure> {
        let certificate = Certificate::generate()?;
        let incoming = TcpIncoming::bind(SocketAddr::new(local_ip().parse()?, 0))?.with_nodelay(Some(true));
        let address = certificate.address(incoming.local_addr()?);

        let (chain, key) = certificate.to_pem();
        let root = transport::Certificate::from_pem(&chain);
        let tls = ServerTlsConfig::new().identity(Identity::from_pem(chain, key)).client_ca_root(root);
        let service = jobs_server::JobsServer::new(Service(server));
        tokio::spawn(transport::Server::builder().tls_config(tls)?.serve_with_incoming(service, incoming));
        Ok(address)
    }

    async fn dial(address: &str) -> Result<Self, Failure> {
        let (chain, key) = Certificate::from_address(address)?.to_pem();
        let root = transport::Certificate::from_pem(&chain);
        let identity = Identity::from_pem(chain, key);
        let tls = ClientTlsConfig::new().domain_name(SERVER_NAME).ca_certificate(root).identity(identity);
        let endpoint = Endpoint::from_shared(format!("https://{}", socket_of(address)?))?.tls_config(tls)?;
        Ok(Self(jobs_client::JobsClient::new(endpoint.connect().await?)))
    }

    async fn call(&self, Job { id, name, list, bytes }: Job) -> Result<Job, Failure> {
        let response = self.0.clone().mirror(Message { id, name, list, bytes }).await?;
        let Message { id, name, list, bytes } = response.into_inner();
        Ok(Job { id, name, list, bytes })
    }
}
