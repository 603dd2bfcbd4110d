//! The system calls of a UDP socket, with batches of datagrams and ECN where it has asked for them.

use std::io;

use socket2::Socket;

use crate::runtime::{RecvMeta, Transmit, UdpBind};

/// The size that is asked for each buffer of the kernel. With the usual one, a short pause of the receiver loses packets.
#[cfg(feature = "quic")]
const BUFFER_LEN: usize = 4 * 1024 * 1024;

/// Sends on a UDP socket as its [`UdpBind`] asks. Without the feature `quic`, nothing is offloaded.
#[derive(Debug, Default)]
pub struct UdpIo(Option<Offload>);

/// Receives on a socket that [offloads](UdpBind::offloads).
#[derive(Debug)]
pub struct Offload(#[cfg(feature = "quic")] quinn_udp::UdpSocketState);

impl UdpIo {
    /// Sets the options of `socket`.
    ///
    /// # Errors
    /// The system has refused one that is needed.
    #[cfg_attr(not(feature = "quic"), expect(unused_variables, reason = "there are no options"))]
    pub fn new(socket: &Socket, bind: &UdpBind) -> io::Result<Self> {
        #[cfg(feature = "quic")]
        if bind.offloads {
            // The system lowers the size to its limit, or keeps the old one.
            let _ = (socket.set_recv_buffer_size(BUFFER_LEN), socket.set_send_buffer_size(BUFFER_LEN));
            return Ok(Self(Some(Offload(quinn_udp::UdpSocketState::new(socket.into())?))));
        }
        Ok(Self(None))
    }

    /// See [`UdpSocket::try_send`](crate::runtime::UdpSocket::try_send).
    ///
    /// # Errors
    /// Those of the system.
    pub fn send(&self, socket: &Socket, transmit: &Transmit<'_>) -> io::Result<()> {
        #[cfg(feature = "quic")]
        if let Some(Offload(state)) = &self.0 {
            let Transmit { to: destination, data: contents, segment_len: segment_size, from: src_ip, ecn } = *transmit;
            let ecn = quinn_udp::EcnCodepoint::from_bits(ecn);
            return state
                .try_send(socket.into(), &quinn_udp::Transmit { destination, ecn, contents, segment_size, src_ip });
        }
        socket.send_to(transmit.data, &transmit.to.into()).map(drop)
    }

    /// See [`UdpSocket::max_segments`](crate::runtime::UdpSocket::max_segments).
    pub fn max_segments(&self) -> usize {
        #[cfg(feature = "quic")]
        if let Some(Offload(state)) = &self.0 {
            return state.max_gso_segments();
        }
        1
    }

    /// See [`UdpSocket::may_fragment`](crate::runtime::UdpSocket::may_fragment).
    pub fn may_fragment(&self) -> bool {
        #[cfg(feature = "quic")]
        if let Some(Offload(state)) = &self.0 {
            return state.may_fragment();
        }
        true
    }

    /// Returns the way to receive, unless the runtime's own call will do.
    pub fn if_offloading(&self) -> Option<&Offload> {
        self.0.as_ref()
    }
}

impl Offload {
    /// Receives without waiting.
    ///
    /// # Errors
    /// Those of the system.
    #[cfg_attr(not(feature = "quic"), expect(unused_variables, reason = "it is never created"))]
    pub fn recv(&self, socket: &Socket, buffer: &mut [u8]) -> io::Result<RecvMeta> {
        #[cfg(feature = "quic")]
        {
            let mut received = [quinn_udp::RecvMeta::default()];
            self.0.recv(socket.into(), &mut [io::IoSliceMut::new(buffer)], &mut received)?;
            let [quinn_udp::RecvMeta { addr: from, len, stride: segment_len, dst_ip: to, ecn, .. }] = received;
            Ok(RecvMeta { from, len, segment_len, to, ecn: ecn.map_or(0, |ecn| ecn as u8) })
        }
        #[cfg(not(feature = "quic"))]
        Err(io::ErrorKind::Unsupported.into())
    }
}
