//! Tokio's UDP sockets.

use std::{
    io,
    net::SocketAddr,
    task::{Context, Poll, ready},
};

use septa_driver::{
    adapter::UdpIo,
    runtime::{RecvMeta, Transmit, UdpSocket},
};
use socket2::SockRef;
use tokio::io::Interest;

pub(crate) struct TokioUdpSocket(pub(crate) tokio::net::UdpSocket, pub(crate) UdpIo);

impl TokioUdpSocket {
    fn poll_io<T>(
        &self,
        cx: &mut Context<'_>,
        interest: Interest,
        mut operation: impl FnMut() -> io::Result<T>,
    ) -> Poll<io::Result<T>> {
        loop {
            ready!(if interest.is_readable() { self.0.poll_recv_ready(cx) } else { self.0.poll_send_ready(cx) })?;
            match self.0.try_io(interest, &mut operation) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                done => return Poll::Ready(done),
            }
        }
    }
}

impl UdpSocket for TokioUdpSocket {
    fn poll_send(&self, cx: &mut Context<'_>, transmit: &Transmit<'_>) -> Poll<io::Result<()>> {
        self.poll_io(cx, Interest::WRITABLE, || self.try_send(transmit))
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        // Tokio's `try_send_to` refuses until the reactor has seen that a new socket is writable.
        self.1.send(&SockRef::from(&self.0), transmit)
    }

    fn poll_recv(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<RecvMeta>> {
        if let Some(io) = self.1.if_offloading() {
            return self.poll_io(cx, Interest::READABLE, || io.recv(&SockRef::from(&self.0), buffer));
        }
        let mut buffer = tokio::io::ReadBuf::new(buffer);
        let from = ready!(self.0.poll_recv_from(cx, &mut buffer))?;
        Poll::Ready(Ok(RecvMeta::new(from, buffer.filled().len())))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    fn may_fragment(&self) -> bool {
        self.1.may_fragment()
    }

    fn max_segments(&self) -> usize {
        self.1.max_segments()
    }
}
