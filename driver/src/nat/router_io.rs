//! Carries out the actions of a [`PortMapper`], and passes it the input.

use std::{
    future::poll_fn,
    io,
    net::SocketAddr,
    task::{Context, Poll, ready},
};

use septa_core::Instant;
use septa_nat::port_map::{Action, PortMapper};

use crate::runtime::{BoxFuture, DefaultRoute, Runtime, Socket, Transmit, UdpBind, UdpSocket};

/// More than a datagram of either protocol has.
const BUFFER_LEN: usize = 2048;

/// The machine's one socket or lookup.
pub(super) enum RouterIo {
    Closed,
    FindingRoute(BoxFuture<'static, io::Result<DefaultRoute>>),
    /// With the datagrams of one request, which wait for the socket.
    Binding(BoxFuture<'static, io::Result<Box<dyn UdpSocket>>>, Vec<(SocketAddr, Vec<u8>)>),
    Udp(Box<dyn UdpSocket>),
    Requesting(BoxFuture<'static, io::Result<Socket>>),
    Reading(Socket),
}

impl RouterIo {
    pub(super) fn carry_out(&mut self, runtime: &dyn Runtime, action: Action) {
        match action {
            Action::FindRoute => *self = Self::FindingRoute(runtime.default_route()),
            Action::Send { local, to, data } => match self {
                Self::Udp(socket) => send(&**socket, to.into(), &data),
                Self::Binding(_, datagrams) => datagrams.push((to.into(), data)),
                _ => {
                    let binding = runtime.bind_udp(UdpBind::unicast((local, 0).into()));
                    *self = Self::Binding(binding, vec![(to.into(), data)]);
                }
            },
            Action::Connect { to, data } => {
                *self = Self::Requesting(Box::pin(request(runtime.connect(to.into()), data)));
            }
            Action::Close => *self = Self::Closed,
        }
    }

    /// Takes one step. If that is ready, poll the machine and then this again.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, mapper: &mut PortMapper, now: Instant) -> Poll<()> {
        if let Err(error) = ready!(self.try_poll(cx, mapper, now)) {
            *self = Self::Closed;
            mapper.handle_socket_error(now, error.to_string());
        }
        Poll::Ready(())
    }

    fn try_poll(&mut self, cx: &mut Context<'_>, mapper: &mut PortMapper, now: Instant) -> Poll<io::Result<()>> {
        let mut buffer = [0; BUFFER_LEN];
        match self {
            Self::Closed => return Poll::Pending,
            Self::FindingRoute(lookup) => {
                let route = ready!(lookup.as_mut().poll(cx));
                *self = Self::Closed;
                mapper.handle_route(now, route.map_err(|error| error.to_string()));
            }
            Self::Binding(binding, datagrams) => {
                let socket = ready!(binding.as_mut().poll(cx))?;
                for (to, data) in datagrams {
                    send(&*socket, *to, data);
                }
                *self = Self::Udp(socket);
            }
            Self::Udp(socket) => {
                // Windows reports here that the router lacks one of the protocols.
                if let Ok(meta) = ready!(socket.poll_recv(cx, &mut buffer)) {
                    mapper.handle_datagram(now, meta.from, &buffer[..meta.len]);
                }
            }
            Self::Requesting(request) => *self = Self::Reading(ready!(request.as_mut().poll(cx))?),
            Self::Reading(socket) => {
                let len = ready!(socket.reader.poll_read(cx, &mut buffer))?;
                mapper.handle_recv(now, &buffer[..len]);
            }
        }
        Poll::Ready(Ok(()))
    }
}

/// A datagram that cannot be sent counts as lost.
fn send(socket: &dyn UdpSocket, to: SocketAddr, data: &[u8]) {
    let _ = socket.try_send(&Transmit::new(to, data));
}

async fn request(connecting: BoxFuture<'static, io::Result<Socket>>, data: Vec<u8>) -> io::Result<Socket> {
    let mut socket = connecting.await?;
    let mut rest = &data[..];
    while !rest.is_empty() {
        match poll_fn(|cx| socket.writer.poll_write(cx, rest)).await? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            written => rest = &rest[written..],
        }
    }
    Ok(socket)
}
