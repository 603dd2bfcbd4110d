//! The UDP socket of a [`Runtime`](septa_driver::Runtime).

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    task::{Context, Poll},
};

use septa_driver::runtime::{RecvMeta, Transmit, UdpBind, UdpSocket};

use super::{
    inbox::{Datagram, Filter, Membership},
    port::UdpPort,
    switch::Udp,
};
use crate::{binding::Binding, host::SimHost, network::ports::FIRST_FREE_PORT};

pub(crate) struct SimUdpSocket {
    port: UdpPort,
    ip: IpAddr,
    /// The source of its datagrams. If unspecified, each datagram can name one.
    source: IpAddr,
}

impl SimUdpSocket {
    pub(crate) fn bind(udp: Arc<Udp>, owner: Arc<SimHost>, bind: &UdpBind) -> io::Result<Box<dyn UdpSocket>> {
        let ip = bind.addr.ip();
        let source = bind.interface.as_ref().map_or(ip, |interface| interface.ip);
        if bind.interface.is_some() != ip.is_multicast() || source.is_ipv6() != ip.is_ipv6() {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        if !udp.has_ip(owner.id, source) {
            udp.network.check_bindable(owner.id, source)?;
        }

        let mut filter = Filter { binding: Binding::exclusive(ip), peer: None, groups: Vec::new() };
        if ip.is_multicast() {
            filter.binding.reuses_address = true;
            filter.groups = vec![Membership { group: ip, is_on_loopback: source.is_loopback() }];
        }
        let key = udp.bind(owner.id, filter, bind.addr.port(), FIRST_FREE_PORT..=u16::MAX)?;
        Ok(Box::new(Self { port: UdpPort::new(udp, key, owner), ip, source }))
    }
}

impl UdpSocket for SimUdpSocket {
    fn poll_send(&self, _cx: &mut Context<'_>, transmit: &Transmit<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.try_send(transmit))
    }

    fn try_send(&self, &Transmit { to, data, from, .. }: &Transmit<'_>) -> io::Result<()> {
        if data.len() > UdpPort::MAX_PAYLOAD || to.is_ipv6() != self.ip.is_ipv6() {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        let source = match from {
            _ if !self.source.is_unspecified() => Some(self.source),
            Some(from) if !from.is_unspecified() => Some(from),
            _ => Some(to.ip()).filter(IpAddr::is_loopback),
        };
        self.port.send(source, to, data, true)
    }

    fn poll_recv(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<RecvMeta>> {
        let Some(Datagram { from, to, data }) = self.port.peek(cx.waker()) else { return Poll::Pending };
        let len = data.len().min(buffer.len());
        buffer[..len].copy_from_slice(&data[..len]);
        self.port.consume(len);

        let mut meta = RecvMeta::new(from, len);
        meta.to = Some(to);
        Poll::Ready(Ok(meta))
    }

    fn may_fragment(&self) -> bool {
        false
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(SocketAddr::new(self.ip, self.port.number()))
    }
}
