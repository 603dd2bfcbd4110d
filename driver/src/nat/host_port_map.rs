//! The [`PortMapper`] of an [`EventLoop`](crate::EventLoop).

use std::task::Context;

use septa_core::{Host, host::Running};
use septa_nat::{Nat, port_map::PortMapper};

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
