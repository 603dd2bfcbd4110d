//! UDP sockets on tokio's reactor.

use std::{
    io,
    net::SocketAddr,
    task::{Context, Poll, ready},
};

use septa_driver::runtime::{RecvMeta, Transmit, UdpSocket};
use socket2::SockRef;
use tokio::io::ReadBuf;

pub(crate) struct TokioUdpSocket(pub(crate) tokio::net::UdpSocket);

impl UdpSocket for TokioUdpSocket {
    fn poll_send(&self, cx: &mut Context<'_>, transmit: &Transmit<'_>) -> Poll<io::Result<()>> {
        self.0.poll_send_to(cx, transmit.data, transmit.to).map_ok(drop)
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        // Tokio's `try_send_to` refuses until the reactor has seen that a new socket is writable.
        SockRef::from(&self.0).send_to(transmit.data, &transmit.to.into()).map(drop)
    }

    fn poll_recv(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<RecvMeta>> {
        let mut buffer = ReadBuf::new(buffer);
        let from = ready!(self.0.poll_recv_from(cx, &mut buffer))?;
        Poll::Ready(Ok(RecvMeta::new(from, buffer.filled().len())))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}
