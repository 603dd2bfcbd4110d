//! A rename without a sync.
//!
//! Host 1 publishes new settings every 2 s. Two agents keep them in a file, so that they can start without it. They
//! write a temporary file and rename it, so that the file is always complete.
//!
//! * Bug: the rename can reach the disk before the content does.
//! * Exposed by: a crash soon after an update, which leaves an empty or torn file.
//! * Fix: sync the temporary file before the rename.

use std::io;

use serde::{Deserialize, Serialize};

use crate::{
    exhibit::App,
    files,
    host::{Host, SECOND},
};

const PUBLISHER: u32 = 1;
const FILE: &str = "settings.json";
const TEMPORARY: &str = "settings.json.new";

#[derive(Serialize, Deserialize)]
struct Settings {
    rate_limit: u64,
    motto: String,
}

pub(crate) struct Rename {
    is_fixed: bool,
}

impl App for Rename {
    const NAME: &str = "rename";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "the file of settings is complete";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed }
    }

    async fn run(&self, host: &Host) {
        if host.number == PUBLISHER { publish(host).await } else { self.follow(host).await }
    }
}

impl Rename {
    async fn follow(&self, host: &Host) {
        if let Some(text) = files::read(&host.cx, FILE).await
            && serde_json::from_str::<Settings>(&text).is_err()
        {
            host.blame(format!("it starts with {text:?}"));
        }

        loop {
            let (settings, reply) = host.next_request().await;
            if self.store(host, &settings).await.is_ok() {
                reply.send(&());
                host.progress();
            }
        }
    }

    async fn store(&self, host: &Host, settings: &Settings) -> io::Result<()> {
        host.cx.disk().write(TEMPORARY, serde_json::to_vec(settings)?).await?;
        if self.is_fixed {
            host.cx.disk().sync(TEMPORARY).await?;
        }
        host.cx.disk().rename(TEMPORARY, FILE).await?;
        host.cx.disk().sync(".").await
    }
}

async fn publish(host: &Host) {
    loop {
        host.cx.sleep(2 * SECOND).await;
        let settings = Settings { rate_limit: host.cx.random(0..1000), motto: "measure twice, cut once".to_owned() };
        host.ask_all::<()>(&host.others, &settings).await;
    }
}
