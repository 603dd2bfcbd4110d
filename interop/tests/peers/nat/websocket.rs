//! Relays that listen only on `/ws`.

mod go {
    use crate::{
        nat::{
            between,
            stock::{HOMES, relayed},
        },
        peer::Program::{Go, Septa},
        transport::over,
    };

    over! { WebSocket:
        relays_for_septa: between(HOMES, relayed([Septa, Go, Septa])),
        is_relayed_by_septa: between(HOMES, relayed([Go, Septa, Go])),
    }
}
