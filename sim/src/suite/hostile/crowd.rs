//! One peer that opens several connections at once.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use septa_core::{Identity, Role};
use septa_driver::runtime::Runtime;

use super::{
    super::{
        setup::{PORT, draw},
        waiting::within,
    },
    siege::{CONNECTING, Siege, Victim},
    wire::Wire,
};
use crate::ip_of;

/// Maximum number of connections that a victim accepts from one peer. An honest peer needs several if it reconnects
/// before its old connections have ended.
pub(super) const MAX_PER_PEER: usize = 3;
/// Connections that are opened at once.
const CROWD: usize = MAX_PER_PEER + 2;
/// How long they stay open, if the victim lets them.
const STAYS: Duration = Duration::from_secs(1);
/// Longest pause until the next group.
const PAUSE: Duration = Duration::from_secs(8);

/// Visits one victim repeatedly, with a new identity each time.
pub(super) async fn come(siege: Arc<Siege>, place: usize, runtime: &Arc<dyn Runtime>) {
    let mut rng = runtime.seed().public_stream();
    while !siege.is_over() {
        let identity = Arc::new(Identity::from_ed25519_seed(runtime.seed().secret_stream().next_key()));
        for _ in 0..CROWD {
            let (active, own, identity) = (siege.begin(), runtime.clone(), identity.clone());
            let visit = async move {
                visit(place, &*own, &identity).await;
                drop(active);
            };
            runtime.spawn("crowding attacker", Box::pin(visit));
        }
        let pause = draw(&mut rng, PAUSE.as_millis() as u64);
        runtime.sleep(CONNECTING + STAYS + Duration::from_millis(pause)).await;
        // These peers break no rule, so it is not checked why their connections were closed.
        siege.forget_reasons(Victim { place, role: Role::Listener }, identity.peer_id());
    }
}

async fn visit(place: usize, runtime: &dyn Runtime, identity: &Identity) {
    let addr = SocketAddr::new(ip_of(place as u32 + 1, false), PORT);
    let Some(Ok(socket)) = within(runtime, CONNECTING, runtime.connect(addr)).await else { return };
    let mut wire = Wire::new(socket, Role::Dialer, runtime.seed().public_stream());
    let stay = async {
        if wire.upgrade(runtime, identity).await.is_ok() {
            wire.ended().await;
        }
    };
    let _ = within(runtime, STAYS, stay).await;
}
