//! The queues that handles read. They are outside the machine's lock, which is held while signatures are checked.

use std::{
    collections::BTreeMap,
    mem,
    ops::ControlFlow,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use septa_core::{
    Instant,
    machine::{Carrier, Protocol, Transport},
};
use septa_mesh::topics::{Event, Mesh, Message, Notice, Notices, Queue, Ticket};

use super::inbox::Inbox;
use crate::{
    machine::Observer,
    metrics::{Metrics, Source},
    node::Node,
    runtime::Runtime,
    waiters::Woken,
};

/// A message for the validator, with its deadline.
pub(super) type Call = (Ticket, Message, Instant);
type Topics = BTreeMap<Arc<str>, Arc<Joined>>;

pub(super) struct Mailboxes {
    notices: Mutex<Notices>,
    /// Has an item if a notice may wait, and ends with the mesh.
    notice_signal: Inbox<()>,
    /// Stays empty, and ends with the machine's task.
    pub(super) ended: Inbox<()>,
    /// Can be locked while the machine is, never the other way round.
    topics: Mutex<Topics>,
}

pub(super) struct Joined {
    pub(super) messages: Inbox<Message>,
    /// The machine limits their number.
    pub(super) calls: Inbox<Call>,
}

impl Mailboxes {
    pub(super) fn new(runtime: &Arc<dyn Runtime>) -> Arc<Self> {
        Arc::new(Self {
            notices: Mutex::default(),
            notice_signal: Inbox::new(runtime, Queue::new(1, 0)),
            ended: Inbox::new(runtime, Queue::new(0, 0)),
            topics: Mutex::default(),
        })
    }

    pub(super) fn topics(&self) -> MutexGuard<'_, Topics> {
        self.topics.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn notices(&self) -> MutexGuard<'_, Notices> {
        self.notices.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn signal_notice(&self, woken: &mut Woken) {
        self.notice_signal.change(woken, |signal| signal.push((), 0));
    }

    /// Waits for a notice. `None` once the mesh is closed and all were taken.
    pub(super) async fn next_notice(&self) -> Option<Notice> {
        let mut is_open = true;
        loop {
            let next = self.notices().pop();
            if next.is_some() || !is_open {
                // Another caller may wait for the notice after this one.
                let mut woken = Woken::default();
                self.signal_notice(&mut woken);
                woken.wake();
                return next;
            }
            is_open = self.notice_signal.next().await.is_some();
        }
    }

    /// Drops the unread messages of banned peers.
    pub(super) fn drop_banned(&self, node: &Node) {
        for joined in self.topics().values() {
            node.with_core(|core| joined.messages.lock().drop_banned(core));
        }
    }

    /// Closes the machine, and ends each queue after its last messages. Returns the readers to wake.
    pub(super) fn close(&self, mesh: &mut Mesh, now: Instant) -> Woken {
        let mut woken = Woken::default();
        mesh.close(now);
        for (name, joined) in mem::take(&mut *self.topics()) {
            joined.deliver(mesh, &name, &mut woken);
            joined.messages.close_into(&mut woken);
            joined.calls.close_into(&mut woken);
        }
        self.notice_signal.close_into(&mut woken);
        woken
    }
}

impl Source for Mailboxes {
    fn collect(&self, metrics: &mut Metrics) {
        for (name, joined) in self.topics().iter() {
            joined.messages.lock().collect_metrics(name, metrics);
        }
    }
}

impl Joined {
    fn deliver(&self, mesh: &mut Mesh, name: &str, woken: &mut Woken) {
        while let Ok(Some(message)) = mesh.try_next(name) {
            self.messages.change(woken, |queue| queue.push_message(message));
        }
    }
}

pub(super) struct Dispatcher(pub(super) Arc<Mailboxes>);

impl Observer<Mesh> for Dispatcher {
    fn before_turn(&mut self, _: &mut Mesh, _: Instant) {}

    fn after_turn(&mut self, carrier: &mut Carrier<Mesh>, _: Instant, woken: &mut Woken) -> ControlFlow<()> {
        let topics = self.0.topics();
        while let Some(event) = next_event(carrier) {
            match event {
                Event::Readable(name) => {
                    if let Some(joined) = topics.get(&name) {
                        joined.deliver(carrier.machine_mut(), &name, woken);
                    }
                }
                Event::Validate { topic, ticket, message, deadline } => {
                    let Some(joined) = topics.get(&topic) else { continue };
                    joined.calls.change(woken, |calls| calls.push((ticket, message, deadline), 0));
                }
                Event::Notice(notice) => {
                    self.0.notices().push(notice);
                    self.0.signal_notice(woken);
                }
                _ => {}
            }
        }

        if carrier.machine().is_closed() {
            carrier.close();
        }
        if Mesh::is_finished(carrier) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn after_stop(&mut self, mesh: &mut Mesh, now: Instant, transport: &mut dyn Transport) {
        mesh.close(now);
        mesh.report_unjudged(transport);
    }
}

/// During a shutdown the mesh reads on while its carrier is full, so its further events must not pile up.
fn next_event(carrier: &mut Carrier<Mesh>) -> Option<Event> {
    match carrier.poll_event() {
        None if carrier.machine().is_leaving() => carrier.machine_mut().poll_event(),
        event => event,
    }
}

impl Drop for Dispatcher {
    fn drop(&mut self) {
        self.0.ended.close();
    }
}
