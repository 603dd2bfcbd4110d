//! The UDP sockets of QUIC. The program sends and receives one datagram at a time.

use std::{
    collections::VecDeque,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use septa_core::{Multiaddr, Seed, host::Datagrams, multiaddr::Transport, quic::MAX_DATAGRAM_LEN};
use septa_quic::Quic;
use septa_tls::Tls;

use super::{Host, Running};
use crate::{ErrorKind, Output, Result};

/// Maximum number of UDP sockets. Each datagram is looked up among them.
const MAX_SOCKETS: usize = 16;

pub(super) struct Udp {
    /// For the sockets that the library keeps.
    #[cfg(all(unix, feature = "capi"))]
    pub(super) tls: Arc<Tls>,
    quic: Quic,
    /// The handle and the address of each.
    sockets: Vec<(u64, SocketAddr)>,
    /// The rest of the core's last batch.
    unsent: VecDeque<(u64, SocketAddr, Vec<u8>)>,
    /// The IP from which that batch must leave.
    source: Option<IpAddr>,
}

impl Host {
    /// Adds a UDP socket that the program has bound to `address`, and returns its number. If it `listens`, it also
    /// accepts connections.
    pub fn udp_socket(&mut self, address: SocketAddr, listens: bool) -> Result<u64> {
        let running = self.running()?;
        #[cfg(all(unix, feature = "capi"))]
        running.own_sockets.check_unused()?;
        running.core.check_quic().map_err(|cause| ErrorKind::Invalid.because(cause))?;
        if address.port() == 0 || running.udp.sockets.iter().any(|(_, other)| *other == address) {
            return Err(ErrorKind::Invalid.because("pass the port that getsockname() reports, once for each socket"));
        }
        if running.udp.sockets.len() == MAX_SOCKETS {
            return Err(ErrorKind::Limit.because(format_args!("a host has at most {MAX_SOCKETS} UDP sockets")));
        }
        let handle = running.new_handle();
        running.udp.sockets.push((handle, address));
        if listens {
            running.udp.quic.listen(&mut running.core, address);
        } else {
            running.udp.quic.dial_from(&mut running.core, address);
        }
        Ok(handle)
    }

    /// Passes in a datagram that a UDP socket has received.
    pub fn udp_recv(&mut self, now: u64, socket: u64, from: SocketAddr, data: &[u8]) -> Result<()> {
        self.udp_recv_at(now, socket, from, None, data)
    }

    /// Works like [`udp_recv`](Self::udp_recv), with the IP at which the datagram has arrived.
    pub fn udp_recv_at(
        &mut self,
        now: u64,
        socket: u64,
        from: SocketAddr,
        local_ip: Option<IpAddr>,
        data: &[u8],
    ) -> Result<()> {
        let (running, now) = self.at(now)?;
        let found = running.udp.sockets.iter().find(|(handle, _)| *handle == socket);
        let (_, local) = *found.ok_or_else(|| ErrorKind::Unknown.because("there is no such UDP socket"))?;

        let mut datagrams = Datagrams::new(local, from, data.len());
        datagrams.local_ip = local_ip;
        running.core.handle_datagrams(now, &datagrams, data);
        Ok(())
    }

    /// Returns the IP from which the last [`Output::SendUdp`] must leave, or `None` if the system chooses.
    pub fn udp_source(&mut self) -> Result<Option<IpAddr>> {
        Ok(self.running()?.udp.source)
    }

    /// Sets whether the UDP sockets that are added from now on may fragment; see [`Quic::may_fragment`].
    pub fn udp_may_fragment(&mut self, may_fragment: bool) -> Result<()> {
        self.running()?.udp.quic.may_fragment(may_fragment);
        Ok(())
    }
}

impl Udp {
    pub(super) fn new(tls: Arc<Tls>, seed: Seed) -> Self {
        Self {
            #[cfg(all(unix, feature = "capi"))]
            tls: tls.clone(),
            quic: Quic::new(tls, seed),
            sockets: Vec::new(),
            unsent: VecDeque::new(),
            source: None,
        }
    }

    #[cfg(all(unix, feature = "capi"))]
    pub(super) fn has_sockets(&self) -> bool {
        !self.sockets.is_empty()
    }

    /// Keeps the batch at the front of `buffer` for [`poll`](Self::poll).
    pub(super) fn queue(&mut self, datagrams: &Datagrams, buffer: &[u8]) {
        let Some((socket, _)) = self.sockets.iter().find(|(_, local)| *local == datagrams.socket) else { return };
        self.source = datagrams.local_ip;
        self.unsent.extend(datagrams.split(buffer).map(|data| (*socket, datagrams.remote, data.to_vec())));
    }

    /// Copies the next datagram to `buffer`.
    #[inline]
    pub(super) fn poll(&mut self, buffer: &mut [u8]) -> Result<Option<Output>> {
        if !self.sockets.is_empty() && buffer.len() < MAX_DATAGRAM_LEN {
            return Err(ErrorKind::Invalid.because(format_args!("with UDP, the buffer needs {MAX_DATAGRAM_LEN} bytes")));
        }
        Ok(self.unsent.pop_front().map(|(socket, to, data)| {
            buffer[..data.len()].copy_from_slice(&data);
            Output::SendUdp { socket, to, len: data.len() }
        }))
    }

    pub(super) fn has_output(&self) -> bool {
        !self.unsent.is_empty()
    }
}

impl Running {
    pub(super) fn check_transport(&self, address: &Multiaddr) -> Result<()> {
        if address.transport() != Some(Transport::Quic) || self.core.node().transports().contains(Transport::Quic) {
            return Ok(());
        }
        self.core.check_quic().map_err(|cause| ErrorKind::Invalid.because(cause))?;
        Err(ErrorKind::Invalid
            .because(format_args!("{address} cannot be dialed; only plain TCP can until a UDP socket is added")))
    }
}
