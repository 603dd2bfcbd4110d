//! The crowd: clients that are greedy, slow, stalled or idle, but break no rule.

use std::{future::pending, time::Duration};

use bytes::Bytes;
use septa_core::node::Intent;
use septa_sim::Failed;

use crate::{
    Fallible, on_driver,
    scale::{KIB, MIB, Scale},
    server::{CALLS, DOWNLOADS, NAME, Order, Server},
    stage::{CALL_TIMEOUT, Client, Stage},
};

/// The time in which the clients arrive.
const ARRIVAL: Duration = Duration::from_secs(4);
/// Enough to take all handlers. The short form cannot lower that limit, because a lowered one has no reserves.
const POLLERS: usize = 5;
const PAUSE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Habit {
    LongPolls,
    SteadyCalls,
    SlowUploads,
    UnreadResponses,
    SlowDownloads,
    UnreadDownloads,
    Publishing,
    Flooding,
    Idle,
}

/// Draws a crowd that wants more connections than the server has, and lets it arrive.
pub(crate) fn arrive(stage: &mut Stage<'_>, server: &Server) -> Result<Vec<Client>, Failed> {
    let scale = stage.scale;
    let habits = draw_habits(stage);
    let interval = ARRIVAL / habits.len() as u32;
    let working = habits.iter().filter(|habit| **habit != Habit::Idle).count();

    let mut clients = Vec::new();
    for (index, habit) in habits.into_iter().enumerate() {
        let client = match index < working && stage.draw(working) < scale.neighbours {
            true => stage.neighbour(server, Intent::Persistent)?,
            false => stage.client(server, Intent::Persistent)?,
        };
        for _ in 0..habit.tasks(scale) {
            client.spawn(habit.repeat(client.clone(), scale));
        }
        clients.push(client);
        stage.run.simulation.run_for(interval)?;
    }
    Ok(clients)
}

/// Returns the habits in the order of arrival. The idle clients come last, and take all places that are left.
fn draw_habits(stage: &mut Stage<'_>) -> Vec<Habit> {
    let scale = stage.scale;
    let mut habits = Vec::new();
    for (habit, least) in [
        (Habit::LongPolls, POLLERS),
        (Habit::SteadyCalls, scale.clients / 2),
        (Habit::SlowUploads, scale.clients),
        (Habit::UnreadResponses, scale.clients),
        (Habit::SlowDownloads, scale.clients / 2),
        (Habit::UnreadDownloads, scale.clients / 2),
        (Habit::Publishing, scale.clients),
        (Habit::Flooding, scale.senders),
    ] {
        for _ in 0..least + stage.draw(least / 2 + 1) {
            let place = stage.draw(habits.len() + 1);
            habits.insert(place, habit);
        }
    }

    let places = scale.node().max_inbound;
    habits.resize(places + places / 4, Habit::Idle);
    habits
}

impl Habit {
    fn tasks(self, scale: Scale) -> usize {
        match self {
            Self::LongPolls => scale.requests().config.max_answering,
            Self::UnreadResponses | Self::UnreadDownloads => scale.parallel,
            Self::SteadyCalls | Self::SlowUploads | Self::SlowDownloads => scale.parallel / 8,
            Self::Publishing | Self::Flooding => 1,
            Self::Idle => 0,
        }
    }

    async fn repeat(self, client: Client, scale: Scale) {
        loop {
            // The server can refuse or cut off the crowd.
            if self.act(&client, scale).await.is_err() {
                client.sleep(PAUSE).await;
            }
        }
    }

    async fn act(self, client: &Client, scale: Scale) -> Fallible {
        let Client { node, requests, server } = client;
        match self {
            Self::LongPolls => {
                requests.request(*server, Order::LONG_POLL.encode(0), Order::LONG_POLL.work).await?;
            }
            Self::SteadyCalls => {
                let order = Order { work: Duration::from_millis(200), response_len: KIB };
                requests.request(*server, order.encode(KIB), CALL_TIMEOUT).await?;
            }
            Self::SlowUploads => {
                let mut stream = node.open(*server, CALLS).await?;
                for part in Order::QUICK.encode(128 * KIB).chunks(2 * KIB) {
                    stream.send(part).await?;
                    client.sleep(PAUSE).await;
                }
                stream.finish()?;
                stream.read_all(KIB).await?;
            }
            Self::UnreadResponses => {
                let mut stream = node.open(*server, CALLS).await?;
                stream.send(&Order { work: Duration::ZERO, response_len: 4 * MIB }.encode(0)).await?;
                stream.finish()?;
                client.sleep(CALL_TIMEOUT).await;
            }
            Self::SlowDownloads => {
                let mut stream = node.open(*server, DOWNLOADS).await?;
                while stream.read_chunk().await?.is_some() {
                    client.sleep(PAUSE).await;
                }
            }
            Self::UnreadDownloads => {
                let _stream = node.open(*server, DOWNLOADS).await?;
                pending::<()>().await;
            }
            Self::Publishing => {
                let mesh = on_driver::mesh(node)?;
                let topic = mesh.subscribe(NAME)?;
                loop {
                    topic.publish(vec![0; KIB]).await?;
                    client.sleep(PAUSE / 10).await;
                }
            }
            Self::Flooding => {
                let channel = node.channel(NAME)?;
                let message = Bytes::from(vec![0; scale.message_len]);
                loop {
                    channel.send(*server, message.clone()).await?;
                }
            }
            Self::Idle => pending().await,
        }
        Ok(())
    }
}
