//! Starts the hosts and clients of a test.

use std::{collections::BTreeMap, pin::Pin, sync::Arc};

use send_wrapper::SendWrapper;
use septa_core::{AnyError, Identity};
use septa_sim_engine::{Boot, Run};

use super::{
    context::{Common, Configure, Context},
    paced::paced,
    progress::Progress,
    shared::Shared,
};
use crate::host::Host;

const PORT: u16 = 4001;

pub(super) type Program = Arc<dyn Fn(Context) -> Pin<Box<dyn Future<Output = Result<(), AnyError>>>> + Send + Sync>;

/// Members are numbered in this order, so that the targets of each kind of fault are the first ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Host,
    Client,
    Observer,
}

#[derive(Clone)]
pub(super) struct Member {
    pub(super) role: Role,
    pub(super) name: String,
    pub(super) program: Program,
}

/// Adds the members to the simulation of a run.
pub(super) fn boot_all(run: &Run<'_>, members: &[Member], configure: &Configure) -> Arc<Common> {
    let simulation = &run.simulation;
    simulation.forward_port(PORT);
    let mut keys = Vec::new();
    let mut peers = BTreeMap::new();
    for (number, member) in (1..).zip(members) {
        let key = simulation.draw_seed(&member.name).secret_stream().next_key();
        let peer = Identity::from_ed25519_seed(key).peer_id();
        let ip = simulation.ip(number);
        let address = run.transport.at((ip, PORT).into()).with_peer(peer).expect("it names no other peer");
        simulation.add_name(&member.name, vec![ip]);
        peers.insert(member.name.clone(), (peer, address));
        keys.push(key);
    }

    let clients = members.iter().filter(|member| member.role != Role::Host).map(|member| member.name.clone());
    let names = members.iter().map(|member| member.name.clone());
    let progress = Progress::new(names.collect(), clients.collect(), simulation.referee());
    let shared = Arc::new(Shared::default());
    let roster = members.iter().map(|member| (member.name.clone(), member.role == Role::Host)).collect();
    let common =
        Arc::new(Common { peers, roster, configure: configure.clone(), progress, shared: Arc::downgrade(&shared) });

    for (member, key) in members.iter().zip(keys) {
        let launcher =
            Arc::new(Launcher { member: member.clone(), key, common: common.clone(), _shared: shared.clone() });
        simulation.boot(&member.name, move |boot| launcher.clone().live(boot));
    }
    common
}

/// Starts a member, at the beginning of a run and after each crash.
struct Launcher {
    member: Member,
    key: [u8; 32],
    common: Arc<Common>,
    /// Keeps the shared values until the simulation has dropped its tasks.
    _shared: Arc<Shared>,
}

impl Launcher {
    async fn live(self: Arc<Self>, boot: Boot) {
        let host = Host::current().expect("a scenario that plays a `Test` must be wrapped in `Isolated`");
        host.set_identity(&Identity::from_ed25519_seed(self.key));
        let cx = Context::new(host, boot, self.common.clone());

        // As in `#[tokio::main]`, the future stays on one thread.
        let program = SendWrapper::new((self.member.program)(cx.clone()));
        match paced(&*cx.runtime(), program).await {
            Ok(()) => cx.progress().returned(cx.name()),
            Err(error) => cx.fail(error),
        }
        if cx.is_empty() {
            cx.node();
        }
        // The context holds the node, which must outlive the program.
        std::future::pending().await
    }
}
