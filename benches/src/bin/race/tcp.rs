//! Plain TCP on tokio, as the baseline. Each connection is a single stream.

use std::{
    io,
    sync::{Arc, Mutex, PoisonError},
};

use septa_race_scenarios::{Failure, Framed, Network, Server, count_frames, local_ip};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::compat::{Compat, TokioAsyncReadCompatExt};

pub(crate) struct Tcp;

impl Network for Tcp {
    type Connection = Mutex<Option<TcpStream>>;
    type Stream = Compat<TcpStream>;
    type Messages = Framed<Self>;

    const MULTIPLEXES: bool = false;

    fn new() -> Result<Self, Failure> {
        Ok(Self)
    }

    async fn listen(&self, server: Arc<Server>) -> Result<String, Failure> {
        listen::<Self>(server, |stream| stream).await
    }

    async fn dial(&self, address: &str) -> Result<Self::Connection, Failure> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Mutex::new(Some(stream)))
    }

    async fn open(connection: &Self::Connection) -> Result<Self::Stream, Failure> {
        let stream = connection.lock().unwrap_or_else(PoisonError::into_inner).take();
        Ok(stream.ok_or("TCP has only one stream")?.compat())
    }

    async fn messages(&self, address: &str) -> Result<Framed<Self>, Failure> {
        Framed::dial(self, address).await
    }

    async fn count_messages(stream: &mut Self::Stream, _: usize) -> io::Result<u64> {
        count_frames(stream).await
    }

    /// Does nothing: dropping the stream has already closed the connection.
    async fn close(_: Self::Connection) -> Result<(), Failure> {
        Ok(())
    }
}

/// Turns an accepted socket into the stream of a variant.
type Wrap<N> = fn(Compat<TcpStream>) -> <N as Network>::Stream;

/// Listens on a free port, and serves each socket as one stream of `N`.
pub(crate) async fn listen<N: Network>(server: Arc<Server>, wrap: Wrap<N>) -> Result<String, Failure> {
    let listener = TcpListener::bind((local_ip(), 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => drop(tokio::spawn(serve::<N>(stream, server.clone(), wrap))),
                Err(error) => server.failed(error),
            }
        }
    });
    Ok(address.to_string())
}

async fn serve<N: Network>(stream: TcpStream, server: Arc<Server>, wrap: Wrap<N>) {
    let _counted = server.connection();
    match stream.set_nodelay(true) {
        Ok(()) => server.serve::<N>(wrap(stream.compat())).await,
        Err(error) => server.failed(error),
    }
}
