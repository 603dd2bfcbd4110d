//! Starts the hosts and clients of a test, each with a listening node.

use std::{collections::BTreeMap, sync::Arc};

use septa_core::{AnyError, Identity};
use septa_driver::{Node, NodeBuilder, Runtime, runtime::BoxFuture};

use super::{
    context::{Common, Context},
    progress::Progress,
    shared::Shared,
};
use septa_sim_engine::{Boot, Run};

const PORT: u16 = 4001;

pub(super) type Program = Arc<dyn Fn(Context) -> BoxFuture<'static, Result<(), AnyError>> + Send + Sync>;
pub(super) type Configure = Arc<dyn Fn(&Context, NodeBuilder) -> NodeBuilder + Send + Sync>;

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
    let progress = Progress::new(clients.collect(), simulation.referee());
    let shared = Arc::new(Shared::default());
    let common = Arc::new(Common { peers, progress, shared: Arc::downgrade(&shared) });

    for (member, key) in members.iter().zip(keys) {
        let launcher = Arc::new(Launcher {
            member: member.clone(),
            key,
            configure: configure.clone(),
            common: common.clone(),
            _shared: shared.clone(),
        });
        simulation.boot(&member.name, move |boot| launcher.clone().live(boot));
    }
    common
}

/// Starts a member, at the beginning of a run and after each crash.
struct Launcher {
    member: Member,
    key: [u8; 32],
    configure: Configure,
    common: Arc<Common>,
    /// Keeps the shared values until the simulation has dropped its tasks.
    _shared: Arc<Shared>,
}

impl Launcher {
    async fn live(self: Arc<Self>, boot: Boot) {
        let runtime = boot.runtime.clone();
        let cx = Context::new(self.member.name.clone(), boot, self.common.clone());
        match self.run_program(&cx, runtime).await {
            Ok(()) => cx.progress().returned(cx.name()),
            Err(error) => cx.fail(error),
        }
        // The context holds the node, which must outlive the program.
        std::future::pending().await
    }

    async fn run_program(&self, cx: &Context, runtime: Arc<dyn Runtime>) -> Result<(), AnyError> {
        let builder = Node::builder(Identity::from_ed25519_seed(self.key));
        let node = (self.configure)(cx, builder).build(runtime)?;
        if node.peer_id() != cx.peer_id(cx.name()) {
            return Err("`Test::configure` must return the builder that it was given, which has the identity".into());
        }

        let address = cx.address(cx.name()).without_peer().expect("it begins with an IP address");
        node.listen(&address).await?;
        cx.set_node(node);
        (self.member.program)(cx.clone()).await
    }
}
