//! The server's application, as far as it is the same on both schedulers.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use bytes::{Buf, BufMut, Bytes};
use septa_core::{Identity, multiaddr::Transport};
use septa_driver::runtime::Runtime;

use crate::scale::{KIB, Scale};

/// The name of the channel, of the topic, and of requests that share a stream.
pub(crate) const NAME: &str = "crowd";
/// The protocol of requests that have a stream each.
pub(crate) const CALLS: &str = "/crowd/call/1";
/// The server writes [`FILE`] to each stream of this protocol.
pub(crate) const DOWNLOADS: &str = "/crowd/download/1";
/// It exceeds a stream's window and its send quota together.
pub(crate) static FILE: [u8; 640 * KIB] = [0; 640 * KIB];
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// The content of a request.
#[derive(Clone, Copy)]
pub(crate) struct Order {
    pub(crate) work: Duration,
    pub(crate) response_len: usize,
}

impl Order {
    pub(crate) const QUICK: Self = Self { work: Duration::ZERO, response_len: 1 };
    /// It outlasts every run.
    pub(crate) const LONG_POLL: Self = Self { work: Duration::from_secs(3600), response_len: 1 };

    pub(crate) fn encode(self, padding: usize) -> Bytes {
        let mut body = Vec::new();
        body.put_u64(self.work.as_millis() as u64);
        body.put_u64(self.response_len as u64);
        body.put_bytes(0, padding);
        body.into()
    }

    pub(crate) fn decode(mut body: &[u8]) -> Self {
        let work = Duration::from_millis(body.get_u64());
        Self { work, response_len: body.get_u64() as usize }
    }

    /// Whether the handler ends when its caller gives up. Other work goes on, and is wasted.
    pub(crate) fn is_cancellable(self) -> bool {
        self.work == Self::LONG_POLL.work
    }
}

/// The settings of a server, and the state that it shares with the checks.
pub(crate) struct Server {
    pub(crate) runtime: Arc<dyn Runtime>,
    pub(crate) transport: Transport,
    pub(crate) addr: SocketAddr,
    pub(crate) scale: Scale,
    pub(crate) options: Options,
    pub(crate) state: Mutex<State>,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Options {
    pub(crate) shares_stream: bool,
    pub(crate) max_handlers: Option<usize>,
}

#[derive(Default)]
pub(crate) struct State {
    /// The number of running handlers.
    pub(crate) handlers: usize,
    pub(crate) most_handlers: usize,
    /// The number of requests that the application has taken.
    pub(crate) requests: usize,
    /// The messages of polite clients that it has taken.
    pub(crate) marks: BTreeSet<u64>,
    pub(crate) must_stop: bool,
    pub(crate) has_stopped: bool,
}

impl Server {
    pub(crate) fn identity() -> Identity {
        Identity::from_ed25519_seed([1; 32])
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(crate) fn begin_handler(&self, body: &[u8]) -> Order {
        let mut state = self.state();
        state.requests += 1;
        state.handlers += 1;
        state.most_handlers = state.most_handlers.max(state.handlers);
        Order::decode(body)
    }

    /// Returns the response.
    pub(crate) fn end_handler(&self, order: Order) -> Bytes {
        self.state().handlers -= 1;
        vec![0; order.response_len].into()
    }

    /// Takes a message of the channel or the topic. Only a polite client's message is as short as a number.
    pub(crate) fn take_message(&self, message: &[u8]) {
        if let Ok(mark) = message.try_into() {
            self.state().marks.insert(u64::from_be_bytes(mark));
        }
    }
}
