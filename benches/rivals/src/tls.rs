//! tokio-rustls. Each connection is a single stream.

use std::{
    io,
    marker::PhantomData,
    sync::{Arc, Mutex, OnceLock, PoisonError},
};

use septa_race_scenarios::{Failure, Framed, Network, READ_LEN, Scenario, Server, count_frames, local_ip};
use socket2::SockRef;
use tokio::{
    io::{AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};
use tokio_util::compat::{Compat, TokioAsyncReadCompatExt as _};

use crate::{
    certificate::{Certificate, SERVER_NAME, socket_of},
    profile::Profile,
};

type Secured = TlsStream<BufReader<TcpStream>>;

pub(crate) struct Tls<P> {
    /// The size of the buffer between the socket and rustls. Reads that are at least as long bypass it.
    read_buffer: usize,
    connector: OnceLock<TlsConnector>,
    profile: PhantomData<P>,
}

impl<P: Profile> Network for Tls<P> {
    type Connection = Mutex<Option<Secured>>;
    type Stream = Compat<Secured>;
    type Messages = Framed<Self>;

    const MULTIPLEXES: bool = false;

    fn new() -> Result<Self, Failure> {
        Ok(Self { read_buffer: 1, connector: OnceLock::new(), profile: PhantomData })
    }

    fn for_scenario(scenario: Scenario) -> Result<Self, Failure> {
        // rustls reads in small pieces, so a buffer saves system calls in a transfer. Elsewhere it only costs memory.
        let transfers = matches!(scenario, Scenario::Bulk | Scenario::Messages | Scenario::Channel | Scenario::Upload);
        Ok(Self { read_buffer: if transfers { READ_LEN } else { 1 }, ..Self::new()? })
    }

    async fn listen(&self, server: Arc<Server>) -> Result<String, Failure> {
        let certificate = Certificate::generate()?;
        let acceptor = TlsAcceptor::from(Arc::new(certificate.server_config::<P>()?));
        let listener = TcpListener::bind((local_ip(), 0)).await?;
        let address = certificate.address(listener.local_addr()?);
        let read_buffer = self.read_buffer;
        tokio::spawn(async move {
            loop {
                match listener.accept().await.and_then(|(socket, _)| prepare::<P>(socket, read_buffer)) {
                    Ok(socket) => drop(tokio::spawn(serve::<P>(acceptor.clone(), socket, server.clone()))),
                    Err(error) => server.failed(error),
                }
            }
        });
        Ok(address)
    }

    async fn dial(&self, address: &str) -> Result<Self::Connection, Failure> {
        let connector = match self.connector.get() {
            Some(connector) => connector,
            None => {
                let config = Certificate::from_address(address)?.client_config::<P>()?;
                self.connector.get_or_init(|| Arc::new(config).into())
            }
        };
        let socket = socket_of(address)?;
        let socket = prepare::<P>(TcpStream::connect(socket).await?, self.read_buffer)?;
        let name = SERVER_NAME.try_into()?;
        Ok(Mutex::new(Some(connector.connect(name, socket).await?.into())))
    }

    async fn open(connection: &Self::Connection) -> Result<Self::Stream, Failure> {
        Ok(take(connection).ok_or("TLS has only one stream")?.compat())
    }

    async fn messages(&self, address: &str) -> Result<Framed<Self>, Failure> {
        Framed::dial(self, address).await
    }

    async fn count_messages(stream: &mut Self::Stream, _: usize) -> io::Result<u64> {
        count_frames(stream).await
    }

    async fn close(connection: Self::Connection) -> Result<(), Failure> {
        // If the stream was opened, closing it has already closed the connection.
        if let Some(mut unused) = take(&connection) {
            unused.shutdown().await?;
        }
        Ok(())
    }
}

fn take(connection: &Mutex<Option<Secured>>) -> Option<Secured> {
    connection.lock().unwrap_or_else(PoisonError::into_inner).take()
}

fn prepare<P: Profile>(socket: TcpStream, read_buffer: usize) -> io::Result<BufReader<TcpStream>> {
    socket.set_nodelay(true)?;
    if P::BBR {
        SockRef::from(&socket).set_tcp_congestion(b"bbr")?;
    }
    Ok(BufReader::with_capacity(read_buffer, socket))
}

async fn serve<P: Profile>(acceptor: TlsAcceptor, socket: BufReader<TcpStream>, server: Arc<Server>) {
    let stream = match acceptor.accept(socket).await {
        Ok(stream) => Secured::from(stream).compat(),
        Err(error) => return server.failed(error),
    };
    let _counted = server.connection();
    server.serve::<Tls<P>>(stream).await;
}
