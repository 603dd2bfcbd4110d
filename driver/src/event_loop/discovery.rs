//! The multicast sockets and TXT lookups of the mesh on a host.

use std::{
    io,
    task::{Context, Poll},
};

use septa_core::{Host, host::Running};
use septa_mesh::{
    bootstrap::LookupId,
    mdns::Interface,
    topics::{Event, Mesh},
};

use crate::{
    multicast::Multicast,
    runtime::{BoxFuture, InterfaceAddr, Runtime, UdpSocket},
    txt_lookup::{Records, look_up},
};

#[derive(Default)]
pub(super) struct Discovery {
    /// The mesh that the other fields belong to.
    mesh: Option<Running<Mesh>>,
    sockets: Multicast,
    scan: Option<BoxFuture<'static, io::Result<Vec<InterfaceAddr>>>>,
    /// Later requests of the mesh wait for it.
    opening: Option<Opening>,
    /// The mesh limits their number.
    lookups: Vec<(LookupId, BoxFuture<'static, Option<Records>>)>,
}

/// A socket that is being opened for its first packet.
struct Opening {
    interface: Interface,
    packet: Vec<u8>,
    socket: BoxFuture<'static, io::Result<Box<dyn UdpSocket>>>,
}

impl Discovery {
    /// Carries out the requests of the mesh, and gives it its input. Returns true if the mesh was used.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, runtime: &dyn Runtime, host: &mut Host) -> bool {
        let mesh = host.find::<Mesh>();
        let mut is_used = mesh.map(Running::id) != self.mesh.map(Running::id);
        if is_used {
            *self = Self { mesh, ..Self::default() };
        }
        let Some(mesh) = mesh else { return false };
        if is_used {
            host[mesh].divert_io();
        }

        loop {
            is_used |= self.poll_opening(cx, runtime, host, mesh);
            if self.opening.is_some() || !host[mesh].has_io() {
                break;
            }
            self.begin_request(runtime, &mut host[mesh]);
            is_used = true;
        }

        if let Some(scan) = &mut self.scan
            && let Poll::Ready(listed) = scan.as_mut().poll(cx)
        {
            self.scan = None;
            let interfaces = self.sockets.set_interfaces(listed);
            host[mesh].handle_interfaces(runtime.now(), interfaces.as_deref().map_err(Clone::clone));
            self.sockets.retain(&Vec::from_iter(host[mesh].interfaces()));
            is_used = true;
        }

        self.lookups.retain_mut(|(id, lookup)| {
            let Poll::Ready(records) = lookup.as_mut().poll(cx) else { return true };
            if let Some(records) = records {
                host[mesh].handle_txt(runtime.now(), *id, records);
                is_used = true;
            }
            false
        });

        self.sockets.poll_recv(cx, |interface, received| {
            match received {
                Ok((from, packet)) => host[mesh].handle_packet(runtime.now(), interface, from, packet),
                Err(error) => host[mesh].handle_socket_error(runtime.now(), interface, error.to_string()),
            }
            is_used = true;
        });
        is_used
    }

    fn begin_request(&mut self, runtime: &dyn Runtime, mesh: &mut Mesh) {
        match mesh.next_io() {
            Some(Event::Scan) => self.scan = Some(runtime.interfaces()),
            Some(Event::Lookup { id, name }) => self.lookups.push((id, look_up(runtime, name))),
            Some(Event::Packet { interface, packet }) => {
                let socket = self.sockets.take_or_open(runtime, interface);
                self.opening = Some(Opening { interface, packet, socket });
            }
            _ => {}
        }
    }

    /// Sends the waiting packet once its socket is open. Returns true if that has failed.
    fn poll_opening(
        &mut self,
        cx: &mut Context<'_>,
        runtime: &dyn Runtime,
        host: &mut Host,
        mesh: Running<Mesh>,
    ) -> bool {
        let Some(Opening { interface, packet, socket }) = &mut self.opening else { return false };
        let Poll::Ready(socket) = socket.as_mut().poll(cx) else { return false };

        let interface = *interface;
        let sent = socket.and_then(|socket| self.sockets.send(interface, socket, packet));
        self.opening = None;
        let Err(error) = sent else { return false };
        host[mesh].handle_socket_error(runtime.now(), interface, error.to_string());
        true
    }
}
