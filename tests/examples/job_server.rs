//! The server for the tests that restart real processes: `job_server [LISTEN [KEY_FILE]]`.
//!
//! A job is a number, and every tenth takes a second. The server prints each, and shuts down at the end of its input.
//! It answers a typed request of `/back/1` by sending it back to its caller.

use std::{env, io, time::Duration};

use septa::{Format, Node, RequestOptions};

#[tokio::main]
async fn main() -> septa::Result<()> {
    let mut arguments = env::args().skip(1);
    let listen = arguments.next().unwrap_or("127.0.0.1:0".into());
    let identity = match arguments.next() {
        Some(file) => septa::load_or_create_identity(file)?,
        None => septa::new_identity()?,
    };

    let node = septa::start_node(Node::builder(identity)).await?;
    let jobs = node.requests("jobs", RequestOptions::default())?.typed::<u64, u64>(Format::Json);
    let back = node.typed_requests::<(u32, u32), Option<u32>>("/back/1", Format::Json)?;
    back.clone().serve(move |peer, numbers| {
        let response = back.request(peer, &numbers);
        async { response.await.ok()? }
    });

    let address = node.bind(listen).await?;
    println!("listening on {address}");

    jobs.serve(|_peer, number| async move {
        println!("job {number}");
        let millis = if number % 10 == 0 { 1000 } else { 1 };
        tokio::time::sleep(Duration::from_millis(millis)).await;
        number
    });

    tokio::task::spawn_blocking(|| io::read_to_string(io::stdin())).await??;
    Ok(node.shutdown_gracefully(Duration::from_secs(30)).await?)
}
