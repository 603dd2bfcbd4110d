//! The task of a node's [`PortMapper`].

use std::{
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker},
};

use septa_core::{Instant, Multiaddr, node::Component};
use septa_nat::{
    Nat,
    port_map::{Event, PortMapError, PortMapper, REMOVAL_TIMEOUT},
};

use super::router_io::RouterIo;
use crate::{
    interface_watch::{InterfaceWatch, ips_of},
    machine::Running,
    node::{Node, Participant, Stage},
    runtime::Timer,
    waiters::set_waker,
};

/// The state that a node shares with the task. Its lock can be taken while that of the [`Nat`] is held.
pub(super) struct PortMapping(Mutex<State>);

struct State {
    mapper: PortMapper,
    task: Option<Waker>,
}

impl PortMapping {
    pub(super) fn start(node: &Node, nat: Running<Nat>) -> Arc<Self> {
        let mapper = PortMapper::new(node.runtime().seed());
        let shared = Arc::new(Self(Mutex::new(State { mapper, task: None })));

        let timer = node.runtime().timer();
        let interfaces = InterfaceWatch::new(&**node.runtime());
        let task = Task { node: node.clone(), nat, shared: shared.clone(), io: RouterIo::Closed, interfaces, timer };
        node.spawn("port mapping", task.run());
        shared
    }

    pub(super) fn tell_listeners(&self, node: &Node) {
        // Read under the lock, so that concurrent changes cannot end with an old list.
        self.update(|mapper| mapper.set_listen_addrs(node.runtime().now(), &node.listen_addrs()));
    }

    /// Lists the interfaces now. The task can notice a move a second after the application does.
    pub(super) async fn tell_interfaces(&self, node: &Node) {
        if let Ok(interfaces) = node.runtime().interfaces().await {
            self.update(|mapper| mapper.handle_interfaces(node.runtime().now(), &ips_of(&interfaces)));
        }
    }

    fn update(&self, change: impl FnOnce(&mut PortMapper)) {
        let mut state = self.lock();
        change(&mut state.mapper);
        let task = state.task.take();
        drop(state);

        if let Some(task) = task {
            task.wake();
        }
    }

    /// Each new result also reaches the [`Nat`], so a caller can wait on that machine.
    pub(super) fn mapped_addrs(&self) -> Option<Result<Vec<Multiaddr>, PortMapError>> {
        self.lock().mapper.mapped_addrs()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Task {
    node: Node,
    nat: Running<Nat>,
    shared: Arc<PortMapping>,
    io: RouterIo,
    interfaces: InterfaceWatch,
    timer: Box<dyn Timer>,
}

impl Task {
    async fn run(mut self) {
        let waker = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
        let Ok(shutdown) = self.node.join_shutdown(waker) else { return };
        shutdown.set_delivered();
        poll_fn(|cx| self.poll(cx, &shutdown)).await;
    }

    fn poll(&mut self, cx: &mut Context<'_>, shutdown: &Participant) -> Poll<()> {
        let runtime = self.node.runtime();
        let now = runtime.now();
        let deadline = shutdown.deadline();
        // The mappings outlast the connections, unless those would leave no time for the removal.
        let removal = deadline.map(|deadline| removal_start(now, deadline));
        let must_remove = shutdown.stage() == Stage::Stopping || removal == Some(now);

        let mut state = self.shared.lock();
        set_waker(&mut state.task, cx.waker());
        let mapper = &mut state.mapper;
        if must_remove {
            mapper.shutdown(now);
        }
        while let Poll::Ready(ips) = self.interfaces.poll(cx, &**runtime) {
            mapper.handle_interfaces(now, &ips);
        }
        mapper.handle_timeout(now);
        while let Some(action) = mapper.poll_action() {
            self.io.carry_out(&**runtime, action);
        }
        let has_progressed = self.io.poll(cx, mapper, now).is_ready();
        if deadline.is_some_and(|deadline| deadline <= now) {
            // Ends the removal early, so that the mappings which remain are reported.
            mapper.handle_timeout(now.saturating_add(REMOVAL_TIMEOUT));
        }
        let is_done = mapper.is_shut_down();
        let next_stage = if must_remove { deadline } else { removal };
        self.timer.reset(mapper.poll_timeout().into_iter().chain(next_stage).min());
        drop(state);

        self.pass_events();
        if is_done {
            return Poll::Ready(());
        }
        // One input a turn, so that a flood of datagrams starves no other task.
        if has_progressed || self.timer.poll_expired(cx).is_ready() {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    fn pass_events(&self) {
        // Under one lock, so that no caller sees a mapped address that the reachability lacks.
        let next_event = |nat: &mut Nat, now| {
            let event = self.shared.lock().mapper.poll_event();
            if let Some(Event::Mapped(addrs)) = &event {
                nat.set_mapped_addrs(now, addrs);
            }
            event
        };

        while let Some(event) = self.nat.without_waking(next_event) {
            match event {
                Event::Mapped(_) => self.nat.wake(),
                Event::Failing(error) => self.node.component_fails(&Component::PortMapping, error.to_string()),
                Event::Recovered => self.node.component_works(&Component::PortMapping),
            }
        }
    }
}

/// The last moment, from `now` on, at which a removal has all its time before `deadline`.
fn removal_start(now: Instant, deadline: Instant) -> Instant {
    now.saturating_add(deadline.saturating_duration_since(now).saturating_sub(REMOVAL_TIMEOUT))
}
