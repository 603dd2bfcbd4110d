//! The kinds of node between which a case runs.

use std::{ops::Deref, sync::Arc};

use futures_util::future::join_all;
use septa_driver::runtime::Runtime;

use super::subject::{Kind, Setup, Subject};
use crate::ends::Ends;

/// The kind of the nodes that dial, and of those that listen.
pub(super) struct Pair<'a> {
    ends: &'a Ends,
    dialer: Kind,
    listener: Kind,
}

/// Runs a case for each pair of kinds.
pub(super) fn each_pair(ends: &Ends, case: impl AsyncFn(&Pair<'_>)) {
    let host = if ends.is_on_mio { Kind::Mio } else { Kind::Host };
    for dialer in [Kind::Async, host] {
        for listener in [Kind::Async, host] {
            // The suite of the runtime has this pair.
            if ends.is_on_mio && (dialer, listener) == (Kind::Async, Kind::Async) {
                continue;
            }
            println!("{dialer:?} dials {listener:?}");
            ends.run(async |ends| Box::pin(case(&Pair { ends, dialer, listener })).await);
        }
    }
}

impl Pair<'_> {
    /// Starts a node of the dialing kind, with the identity `number`.
    pub(super) async fn start_dialer(&self, number: u8, setup: Setup) -> Subject {
        self.start(self.dialer, &self.ends.dialer, number, setup).await.unwrap()
    }

    /// Starts a node of the listening kind, with the identity `number`.
    pub(super) async fn start_listener(&self, number: u8, setup: Setup) -> Subject {
        self.try_listener(number, setup).await.unwrap()
    }

    /// `None` if the address is in use.
    pub(super) async fn try_listener(&self, number: u8, setup: Setup) -> Option<Subject> {
        self.start(self.listener, &self.ends.listener, number, setup).await
    }

    async fn start(&self, kind: Kind, runtime: &Arc<dyn Runtime>, number: u8, setup: Setup) -> Option<Subject> {
        let listen = self.transport.at(setup.listen.socket()?.1);
        Box::pin(Subject::start(kind, runtime.clone(), number, Setup { listen, ..setup })).await
    }

    /// Starts a dialer and a listener that do not know each other.
    pub(super) async fn apart(&self, setup: Setup) -> [Subject; 2] {
        [self.start_dialer(1, setup.clone()).await, self.start_listener(2, setup).await]
    }

    /// Starts a dialer and a listener, and waits until each is connected to the other.
    pub(super) async fn connected(&self, setup: Setup) -> [Subject; 2] {
        let [alice, bob] = self.apart(setup).await;
        alice.connect(&bob.addr).await.unwrap();
        self.eventually(|| bob.link(&alice).is_some()).await;
        [alice, bob]
    }
}

impl Deref for Pair<'_> {
    type Target = Ends;

    fn deref(&self) -> &Ends {
        self.ends
    }
}

/// Shuts the nodes down, and checks that nothing is left of them.
pub(super) async fn end<'a>(nodes: impl IntoIterator<Item = &'a Subject>) {
    join_all(nodes.into_iter().map(Subject::shutdown)).await;
}
