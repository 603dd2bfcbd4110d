//! Shuts its node down once it has a request, and answers that with a line of input. Written for b887abe3.

use std::{env, io, time::Duration};

use septa::RequestOptions;

#[tokio::main]
async fn main() -> septa::Result<()> {
    let node = septa::start().await?;
    let requests = node.requests("work", RequestOptions::default())?;

    node.keep(env::args().nth(1).ok_or("the address is missing")?)?;
    let request = requests.next().await.ok_or("the requests have ended")?;
    tokio::task::spawn_blocking(move || -> septa::Result<()> {
        let line = io::stdin().lines().next().ok_or("the input has ended")??;
        Ok(request.respond(line.as_bytes())?)
    });

    println!("closing");
    node.shutdown_checked(Duration::from_secs(30)).await?;
    println!("closed");
    Ok(())
}
