//! A counter as an ordinary actor of kameo. It uses nothing of Septa.

use std::{error::Error, future::pending};

use kameo::{error::RegistryError, prelude::*};
use serde::{Deserialize, Serialize};

#[derive(Actor, RemoteActor)]
struct Counter {
    total: i64,
}

#[derive(Serialize, Deserialize)]
struct Add {
    amount: i64,
}

#[remote_message("add")]
impl Message<Add> for Counter {
    type Reply = i64;

    async fn handle(&mut self, add: Add, _: &mut Context<Self, i64>) -> i64 {
        self.total = self.total.saturating_add(add.amount);
        self.total
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let peer = kameo::remote::bootstrap()?;

    let counter = Counter::spawn(Counter { total: 0 });
    match counter.register("counter").await {
        // The first node of a network has no peer that could store its record, and serves it itself.
        Ok(()) | Err(RegistryError::QuorumFailed { .. }) => println!("the counter runs on {peer}"),
        Err(error) => return Err(error.into()),
    }
    pending().await
}
