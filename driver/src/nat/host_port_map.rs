//! The [`PortMapper`] of an [`EventLoop`](crate::EventLoop).

use std::task::Context;

use septa_core::{
    Host,
    host::Running,
    node::{self, Component},
};
use septa_nat::{
    Nat,
    port_map::{Event, PortMapper},
};

use super::router_io::RouterIo;
use crate::runtime::Runtime;

pub(crate) struct HostPortMap {
    pub(crate) mapper: PortMapper,
    nat: Running<Nat>,
    io: RouterIo,
}

impl HostPortMap {
    pub(crate) fn new(runtime: &dyn Runtime, nat: Running<Nat>) -> Self {
        Self { mapper: PortMapper::new(runtime.seed()), nat, io: RouterIo::Closed }
    }

    /// Returns the failure of the removal, once. The host has shut down by then, and cannot report it.
    pub(crate) fn take_failure(&mut self) -> Option<node::Event> {
        loop {
            if let Event::Failing(error) = self.mapper.poll_event()? {
                return Some(node::Event::Failing { component: Component::PortMapping, cause: error.to_string() });
            }
        }
    }

    /// Gives the machine and its socket a turn. Wakes the task if they need another.
    pub(crate) fn turn(&mut self, cx: &mut Context<'_>, runtime: &dyn Runtime, host: &mut Host) {
        let now = runtime.now();
        self.mapper.handle_timeout(now);
        while let Some(action) = self.mapper.poll_on(host, self.nat, now) {
            self.io.carry_out(runtime, action);
        }

        if self.io.poll(cx, &mut self.mapper, now).is_ready() {
            cx.waker().wake_by_ref();
        }
    }
}
