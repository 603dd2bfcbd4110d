//! An ignored write error.
//!
//! Two clients upload documents to host 1, which stores each in a file. A second later, they download them again.
//!
//! * Bug: the server confirms an upload without looking at the result of the write.
//! * Exposed by: a full disk.
//! * Fix: report the error to the client.

use std::io;

use serde::{Deserialize, Serialize};

use crate::{
    exhibit::App,
    files,
    host::{Host, SECOND},
};

const SERVER: u32 = 1;

#[derive(Serialize, Deserialize)]
enum Request {
    Upload { name: String, text: String },
    Download { name: String },
}

pub(crate) struct FullDisk {
    is_fixed: bool,
}

impl App for FullDisk {
    const NAME: &str = "full-disk";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "a confirmed upload can be downloaded";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed }
    }

    async fn run(&self, host: &Host) {
        if host.number == SERVER { self.serve(host).await } else { upload(host).await }
    }
}

impl FullDisk {
    async fn serve(&self, host: &Host) {
        loop {
            match host.next_request().await {
                (Request::Upload { name, text }, reply) => {
                    let stored = store(host, &name, text).await;
                    let is_confirmed = if self.is_fixed { stored.is_ok() } else { true };
                    reply.send(&is_confirmed);
                }
                (Request::Download { name }, reply) => reply.send(&files::read(&host.cx, &name).await),
            }
        }
    }
}

async fn store(host: &Host, name: &str, text: String) -> io::Result<()> {
    host.cx.disk().write(name, text).await?;
    host.cx.disk().sync(name).await?;
    host.cx.disk().sync(".").await
}

async fn upload(host: &Host) {
    loop {
        let name = format!("{:016x}.txt", host.cx.random(0..u64::MAX));
        let text = format!("This is the document {name}.");
        let is_confirmed = host.ask(SERVER, &Request::Upload { name: name.clone(), text: text.clone() }).await;
        host.cx.sleep(SECOND).await;

        if is_confirmed == Some(true) {
            let found: Option<String> = host.insist(SERVER, &Request::Download { name: name.clone() }).await;
            if found != Some(text) {
                host.blame(format!("{name} is {found:?}"));
            }
            host.progress();
        }
    }
}
