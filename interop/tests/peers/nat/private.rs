//! Circuits, punches and dial-backs in a private network. The circuits of go and js have the key, too.

use super::{
    between, dialer, relay,
    stock::{HOMES, punched, relayed},
};
use crate::{
    networks::set_swarm_key,
    peer::Program::{Go, Js, Septa},
    transport::over,
};

async fn private(case: impl Future<Output = ()>) {
    set_swarm_key(Some(0xa7));
    case.await;
}

async fn dial_back() {
    let (_relay, relay) = relay(Septa, "").await;
    let mut client = dialer("a", Go, "").await;
    assert_eq!(client.ask(&format!("test {relay} /ip4/192.0.0.110/tcp/4001")).await, "reachable");
}

mod go {
    use super::*;

    over! { Tcp:
        dials_a_circuit: private(between(HOMES, relayed([Go, Go, Septa]))),
        accepts_a_circuit_and_punches: private(between(HOMES, punched([Septa, Septa, Go]))),
        is_dialed_back: private(between(["mapped", "restricted"], dial_back())),
    }
}

mod js {
    use super::*;

    over! { Tcp:
        dials_a_circuit: private(between(HOMES, relayed([Js, Septa, Septa]))),
        accepts_a_circuit: private(between(HOMES, relayed([Septa, Septa, Js]))),
    }
}
