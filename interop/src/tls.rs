//! The TLS upgrade of rust-libp2p, wrapped to report how a connection starts and to renew keys on demand.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use futures::{AsyncRead, AsyncWrite, FutureExt as _, TryFutureExt as _, future::BoxFuture};
use libp2p::{
    PeerId,
    core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo},
    identity::Keypair,
};
use libp2p_tls::{Config, TlsStream, UpgradeError, certificate::GenError};

use crate::rust_peer::{Event, EventLog};

/// The first message of multistream-select, with its length.
const MULTISTREAM_HEADER: &[u8] = b"\x13/multistream/1.0.0\n";

/// Settings of a [`RustPeer`](crate::RustPeer) that speaks TLS.
#[derive(Clone, Copy, Debug, Default)]
pub struct TlsConfig {
    /// Bytes to write between two KeyUpdates with `update_requested`; `None` leaves renewal to rustls.
    pub bytes_per_key: Option<usize>,
}

#[derive(Clone)]
pub(crate) struct Upgrade {
    stock: Config,
    config: TlsConfig,
    events: EventLog,
}

impl Upgrade {
    pub(crate) fn new(keypair: &Keypair, config: TlsConfig, events: EventLog) -> Result<Self, GenError> {
        Ok(Self { stock: Config::new(keypair)?, config, events })
    }

    fn watch<C>(self, (peer, stream): (PeerId, TlsStream<C>)) -> (PeerId, Watched<C>) {
        let Self { config, events, .. } = self;
        (peer, Watched { stream, peer, config, events, start: Vec::new(), written_with_key: 0 })
    }
}

impl UpgradeInfo for Upgrade {
    type Info = <Config as UpgradeInfo>::Info;
    type InfoIter = <Config as UpgradeInfo>::InfoIter;

    fn protocol_info(&self) -> Self::InfoIter {
        self.stock.protocol_info()
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> InboundConnectionUpgrade<C> for Upgrade {
    type Output = (PeerId, Watched<C>);
    type Error = UpgradeError;
    type Future = BoxFuture<'static, Result<Self::Output, UpgradeError>>;

    fn upgrade_inbound(self, socket: C, info: Self::Info) -> Self::Future {
        self.stock.clone().upgrade_inbound(socket, info).map_ok(|secured| self.watch(secured)).boxed()
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> OutboundConnectionUpgrade<C> for Upgrade {
    type Output = (PeerId, Watched<C>);
    type Error = UpgradeError;
    type Future = BoxFuture<'static, Result<Self::Output, UpgradeError>>;

    fn upgrade_outbound(self, socket: C, info: Self::Info) -> Self::Future {
        self.stock.clone().upgrade_outbound(socket, info).map_ok(|secured| self.watch(secured)).boxed()
    }
}

/// A secured connection. All plaintext passes unchanged.
pub(crate) struct Watched<C> {
    stream: TlsStream<C>,
    peer: PeerId,
    config: TlsConfig,
    events: EventLog,
    /// The peer's first plaintext, up to the length of [`MULTISTREAM_HEADER`].
    start: Vec<u8>,
    written_with_key: usize,
}

impl<C> Watched<C> {
    fn note_received(&mut self, plaintext: &[u8]) {
        let missing = MULTISTREAM_HEADER.len() - self.start.len();
        self.start.extend(plaintext.iter().take(missing));
        if (1..=plaintext.len()).contains(&missing) {
            self.events.push(Event::TlsStarted { peer: self.peer, with_multistream: self.start == MULTISTREAM_HEADER });
        }
    }

    fn renew_key_if_due(&mut self) -> io::Result<()> {
        if self.config.bytes_per_key.is_none_or(|limit| self.written_with_key < limit) {
            return Ok(());
        }
        self.written_with_key = 0;
        match &mut self.stream {
            TlsStream::Client(stream) => stream.get_mut().1.refresh_traffic_keys(),
            TlsStream::Server(stream) => stream.get_mut().1.refresh_traffic_keys(),
        }
        .map_err(io::Error::other)
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> AsyncRead for Watched<C> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let length = ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        self.note_received(&buffer[..length]);
        Poll::Ready(Ok(length))
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Watched<C> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.renew_key_if_due()?;
        let length = ready!(Pin::new(&mut self.stream).poll_write(cx, bytes))?;
        self.written_with_key += length;
        Poll::Ready(Ok(length))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(cx)
    }
}
