//! The state that the handles of a mesh share, and the task that distributes the events of gossip.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::AtomicU64},
};

use septa_core::{
    Instant,
    group::{self, Gate},
};
use septa_mesh::gossip::{Event, Gossip, Ticket};

use super::{diagnosis::Notice, inbox::Inbox, message::Message, options::TopicOptions};
use crate::{machine::Running, node::Node, tasks::yield_now};

/// Messages that a task handles before it yields, so that readers on the same thread keep up with a burst.
pub(super) const MESSAGES_PER_TURN: usize = 32;
/// Maximum number of unread notices. Stops strangers that connect in a loop from filling memory.
const MAX_NOTICES: usize = 256;

type Topics = BTreeMap<Arc<str>, Arc<Joined>>;

pub(super) struct Shared {
    pub(super) node: Node,
    pub(super) machine: Running<Gate<Gossip>>,
    pub(super) notices: Inbox<Notice>,
    /// Stays empty, and ends when the mesh is closed.
    pub(super) closing: Inbox<()>,
    /// `None` once the mesh is closed. The machine can be locked while this is held, never the other way round.
    topics: Mutex<Option<Topics>>,
}

/// The queues and counters of a joined topic.
pub(super) struct Joined {
    pub(super) messages: Inbox<Message>,
    /// Gossip limits their bytes.
    pub(super) unjudged: Inbox<Unjudged>,
    pub(super) too_slow: AtomicU64,
    pub(super) panics: AtomicU64,
    has_validator: bool,
}

/// A message that waits for the validator.
pub(super) struct Unjudged {
    pub(super) ticket: Ticket,
    pub(super) message: Message,
    pub(super) since: Instant,
}

impl Joined {
    pub(super) fn new(options: &TopicOptions, max_unjudged: usize) -> Self {
        Self {
            messages: Inbox::new(options.capacity, options.capacity_bytes),
            unjudged: Inbox::new(max_unjudged, 0),
            too_slow: AtomicU64::new(0),
            panics: AtomicU64::new(0),
            has_validator: options.validator.is_some(),
        }
    }

    pub(super) fn deliver(&self, message: Message) {
        let len = message.data.len();
        self.messages.push(message, len);
    }

    pub(super) fn close(&self) {
        self.messages.close();
        self.unjudged.close();
    }
}

impl Shared {
    /// Spawns the task, which ends with the machine.
    pub(super) fn start(node: Node, machine: Running<Gate<Gossip>>) -> Arc<Self> {
        let (notices, topics) = (Inbox::new(MAX_NOTICES, 0), Mutex::new(Some(Topics::new())));
        let shared = Arc::new(Self { node, machine, notices, closing: Inbox::new(0, 0), topics });
        shared.node.spawn("topics", Dispatcher(shared.clone()).run());
        shared
    }

    pub(super) fn with<T>(&self, command: impl FnOnce(&mut Gossip, Instant) -> T) -> T {
        self.machine.with(|gate, now| command(gate.inner_mut(), now))
    }

    pub(super) fn topics(&self) -> MutexGuard<'_, Option<Topics>> {
        self.topics.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_closed(&self) -> bool {
        self.topics().is_none()
    }

    /// Ends all queues.
    pub(super) fn close(&self) {
        let Some(topics) = self.topics().take() else { return };
        topics.values().for_each(|topic| topic.close());
        self.notices.close();
        self.closing.close();
    }
}

struct Dispatcher(Arc<Shared>);

impl Dispatcher {
    async fn run(self) {
        loop {
            for _ in 0..MESSAGES_PER_TURN {
                match self.0.machine.next().await {
                    Some(group::Event::Inner(event)) => self.handle(event),
                    Some(group::Event::Refused { peer, reason }) => self.notify(Notice::Refused(peer, reason)),
                    Some(group::Event::Admitted { peer }) => self.notify(Notice::Admitted(peer)),
                    None => return,
                }
            }
            yield_now().await;
        }
    }

    fn handle(&self, event: Event) {
        match event {
            // A validator's task delivers what it accepts. An event could stem from an earlier subscription without it.
            Event::Message(message) => {
                if let Some(topic) = self.topic(&message.topic).filter(|topic| !topic.has_validator) {
                    topic.deliver(message.into());
                }
            }
            Event::Validate { ticket, message } => {
                if let Some(topic) = self.topic(&message.topic).filter(|topic| topic.has_validator) {
                    let since = self.0.node.runtime().now();
                    topic.unjudged.push(Unjudged { ticket, message: message.into(), since }, 0);
                }
            }
            Event::LossBegan { topic, cause, peer } => self.notify(Notice::LossBegan(topic, cause, peer)),
            Event::LossEnded { topic, cause, count } => self.notify(Notice::LossEnded(topic, cause, count)),
            _ => {}
        }
    }

    fn topic(&self, name: &str) -> Option<Arc<Joined>> {
        self.0.topics().as_ref()?.get(name).cloned()
    }

    fn notify(&self, notice: Notice) {
        self.0.notices.push(notice, 0);
    }
}

/// Also runs if the runtime ends, so that no reader waits forever.
impl Drop for Dispatcher {
    fn drop(&mut self) {
        self.0.close();
    }
}
