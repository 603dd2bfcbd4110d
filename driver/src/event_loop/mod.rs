//! The sockets and the timer of a [`Host`] on a runtime.
//!
//! [`Pump`] is the loop, which the simulator's bare hosts use directly. [`EventLoop`] adds the machine's interfaces, mDNS
//! and port mapping.

#[cfg(feature = "gossip")]
mod discovery;
mod hooks;
mod pump;
mod ready;
mod sockets;

use std::{
    fmt,
    future::poll_fn,
    io,
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll},
};

pub use hooks::Hooks;
pub use pump::{Pump, Scratch};
use septa_core::{
    Host, Instant,
    host::{Event, Running},
};
use septa_nat::Nat;

use crate::{
    interface_watch::InterfaceWatch,
    nat::HostPortMap,
    node::leaves_machine,
    runtime::{Runtime, UdpBind},
    sleep_watch::{Lead, Ticker},
};

/// An event loop for a [`Host`] on any [`Runtime`], so that an application of a host runs in the simulator.
///
/// It carries out the host's actions, moves its bytes and fires its timers. It uses the [tags](Host::set_tag) of the
/// host's sockets.
pub struct EventLoop {
    runtime: Arc<dyn Runtime>,
    pump: Pump,
    scratch: Scratch,
    port_map: Option<Box<HostPortMap>>,
    /// `None` until the host uses the network.
    interfaces: Option<InterfaceWatch>,
    lead: Lead,
    ticker: Ticker,
    #[cfg(feature = "gossip")]
    discovery: Option<Box<discovery::Discovery>>,
}

/// Holds the deadline of the port mapping.
struct Deadline(Option<Instant>);

impl Hooks for Deadline {
    fn deadline(&self) -> Option<Instant> {
        self.0
    }
}

impl EventLoop {
    /// Creates a loop without sockets.
    pub fn new(runtime: Arc<dyn Runtime>) -> Self {
        Self {
            pump: Pump::new(runtime.clone()),
            lead: Lead::new(&*runtime),
            ticker: Ticker::default(),
            runtime,
            scratch: Scratch::default(),
            port_map: None,
            interfaces: None,
            #[cfg(feature = "gossip")]
            discovery: None,
        }
    }

    /// Accepts connections at `addr` until the host shuts down. Returns the address with its port.
    ///
    /// Tell the host with [`Host::announce`].
    ///
    /// # Errors
    /// The runtime cannot listen there.
    pub async fn listen(&mut self, addr: SocketAddr) -> io::Result<SocketAddr> {
        let acceptor = self.runtime.listen(addr).await?;
        let local = acceptor.local_addr()?;
        self.pump.add_listener(acceptor);
        Ok(local)
    }

    /// Binds a UDP socket at `addr` until the host shuts down. Returns the address with its port.
    ///
    /// Give that to the host with `septa_quic::Quic`.
    ///
    /// # Errors
    /// The runtime cannot bind there.
    pub async fn bind_udp(&mut self, addr: SocketAddr) -> io::Result<SocketAddr> {
        let socket = self.runtime.bind_udp(UdpBind::quic(addr)).await?;
        let local = socket.local_addr()?;
        self.pump.add_udp(local, socket);
        Ok(local)
    }

    /// Whether the UDP socket at `addr` may fragment datagrams. Pass it to `Quic::may_fragment` for MTU discovery.
    pub fn may_fragment(&self, addr: SocketAddr) -> bool {
        self.pump.sockets().udp(addr).is_none_or(|socket| socket.may_fragment())
    }

    /// Asks the router to [forward](septa_nat::port_map) the host's announced ports. `nat` announces the result.
    ///
    /// [`Event::ShutDown`] then waits up to 2 s for the router to remove them.
    pub fn map_ports(&mut self, nat: Running<Nat>) {
        if self.port_map.is_none() {
            self.port_map = Some(Box::new(HostPortMap::new(&*self.runtime, nat)));
            self.watch_interfaces();
        }
    }

    /// Keeps the mDNS sockets and makes the TXT lookups of the host's [mesh](septa_mesh::topics::Mesh).
    ///
    /// The application no longer gets its events `Scan`, `Packet` and `Lookup`. The mesh can be started later.
    #[cfg(feature = "gossip")]
    pub fn serve_discovery(&mut self) {
        self.discovery.get_or_insert_default();
    }

    /// Runs the host until it has an event. Cancel safe, so a timeout around it gives the application a timer.
    pub async fn next(&mut self, host: &mut Host) -> Event {
        poll_fn(|cx| self.poll_next(cx, host)).await
    }

    /// Makes the next poll read the ready sockets before the host acts.
    #[cfg(feature = "mio")]
    pub(crate) fn read_first(&mut self) {
        self.pump.is_behind = true;
    }

    /// Continues a pass of the [`Pump`].
    pub(crate) fn poll_next(&mut self, cx: &mut Context<'_>, host: &mut Host) -> Poll<Event> {
        self.poll_interfaces(cx, host);
        self.poll_discovery(cx, host);
        if let Some(event) = self.poll_port_map(cx, host) {
            return Poll::Ready(event);
        }

        let now = self.runtime.now();
        self.lead.check(&*self.runtime, now, || host.handle_wake(now));
        let mut deadline = Deadline(self.port_map.as_ref().and_then(|port_map| port_map.mapper.poll_timeout()));
        let Poll::Ready(event) = self.pump.poll_next(cx, host, now, &mut self.scratch, &mut deadline) else {
            let is_woken = self.interfaces.as_ref().is_some_and(InterfaceWatch::is_running);
            self.ticker.poll(cx, &*self.runtime, !is_woken && host.node().tracked().next().is_some());
            // The pass can have left packets to send.
            if self.poll_discovery(cx, host) {
                cx.waker().wake_by_ref();
            }
            return Poll::Pending;
        };

        match &event {
            Event::Node(event) if leaves_machine(event) => self.watch_interfaces(),
            Event::ShutDown => {
                self.close(cx, host);
                if let Some(port_map) = &mut self.port_map {
                    // The event is returned after the removal.
                    port_map.mapper.shutdown(now);
                    return self.poll_next(cx, host);
                }
            }
            _ => {}
        }
        Poll::Ready(event)
    }

    #[cfg_attr(not(feature = "gossip"), expect(unused_variables, reason = "only mDNS has something left to send"))]
    fn close(&mut self, cx: &mut Context<'_>, host: &mut Host) {
        self.interfaces = None;
        self.pump.clear();
        #[cfg(feature = "gossip")]
        if let Some(mut discovery) = self.discovery.take() {
            // This sends the goodbyes of mDNS.
            discovery.poll(cx, &*self.runtime, host);
        }
    }

    fn watch_interfaces(&mut self) {
        if self.interfaces.is_none() {
            self.interfaces = Some(InterfaceWatch::new(&*self.runtime));
        }
    }

    fn poll_interfaces(&mut self, cx: &mut Context<'_>, host: &mut Host) {
        let Some(watch) = &mut self.interfaces else { return };
        while let Poll::Ready(ips) = watch.poll(cx, &*self.runtime) {
            let now = self.runtime.now();
            host.handle_interfaces(now, &ips);
            if let Some(port_map) = &mut self.port_map {
                port_map.mapper.handle_interfaces(now, &ips);
            }
        }
    }

    /// Returns true if the mesh was used, so that the host must be polled.
    #[cfg_attr(not(feature = "gossip"), expect(unused_variables, reason = "there is no mesh"))]
    fn poll_discovery(&mut self, cx: &mut Context<'_>, host: &mut Host) -> bool {
        #[cfg(feature = "gossip")]
        if let Some(discovery) = &mut self.discovery {
            return discovery.poll(cx, &*self.runtime, host);
        }
        false
    }

    /// Returns the last events of the host, once the router has removed the mappings.
    fn poll_port_map(&mut self, cx: &mut Context<'_>, host: &mut Host) -> Option<Event> {
        let port_map = self.port_map.as_mut()?;
        port_map.turn(cx, &*self.runtime, host);
        if !port_map.mapper.is_shut_down() {
            return None;
        }

        if let Some(failure) = port_map.take_failure() {
            return Some(Event::Node(failure));
        }
        self.port_map = None;
        Some(Event::ShutDown)
    }
}

impl fmt::Debug for EventLoop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EventLoop").field("sockets", &self.pump.sockets().connected()).finish_non_exhaustive()
    }
}
