//! A process returns from `main` without a shutdown. Its data arrives, or its stderr names the protocol.

use std::{env, process::Command, time::Duration};

use septa_core::{Format, ProtocolId};
use septa_driver::{Node, channel::Received};

const LARGE: usize = 30 << 20;

/// The program. It runs only as a child of the tests below.
#[test]
fn child() {
    let (Ok(address), Ok(form)) = (env::var("EXITS_ADDRESS"), env::var("EXITS_FORM")) else { return };
    let runtime = match env::var("EXITS_THREADS").unwrap().as_str() {
        "one" => tokio::runtime::Builder::new_current_thread().enable_all().build(),
        _ => tokio::runtime::Runtime::new(),
    };
    runtime.unwrap().block_on(job(&address, &form)).unwrap();
}

async fn job(address: &str, form: &str) -> Result<(), septa_core::AnyError> {
    let node = septa_tokio::start().await?;
    if form == "calls" {
        return call_own_server(&node, address).await;
    }

    let peer = node.keep(address)?;
    if let "stream" | "unfinished stream" = form {
        let mut stream = node.open(peer, "/upload/1").await?;
        stream.write_chunk(&mut "last".into()).await?;
        if form == "stream" {
            stream.finish()?;
        }
        return Ok(());
    }

    if form == "long stream" {
        let mut stream = node.open(peer, "/upload/1").await?;
        for _ in 0..10 {
            stream.send(&[1; 1 << 16]).await?;
        }
        return Ok(stream.finish()?);
    }

    let reports = node.channel("reports")?;
    if form != "unconnected" {
        reports.send(peer, "first").await?;
        reports.flush(peer).await?;
    }
    match form {
        "flushed" => {}
        "large" => while reports.try_send(peer, vec![0; LARGE / 500]).is_ok() {},
        _ => _ = reports.send(peer, "last").await?,
    }
    Ok(())
}

async fn call_own_server(client: &Node, address: &str) -> Result<(), septa_core::AnyError> {
    let server = septa_tokio::start().await?;
    server.serve("/echo/1", |_, mut stream| async move {
        let request = stream.read_all(1024).await?;
        Ok(stream.send(&request).await?)
    })?;
    server.typed_requests("/double/1", Format::Json)?.serve(|_, number: u8| async move { 2 * number });
    let peer = client.keep(server.bind(address).await?)?;

    let double = client.typed_requests::<u8, u8>("/double/1", Format::Json)?;
    for _ in 0..10 {
        assert_eq!(double.request(peer, &2).await?, 4);
    }
    let mut stream = client.open(peer, "/echo/1").await?;
    stream.send(b"hello").await?;
    stream.finish()?;
    assert_eq!(stream.read_all(1024).await?, "hello");
    Ok(())
}

/// Runs the program, and returns its stderr.
async fn run(address: &str, form: &str, threads: &str) -> String {
    let mut child = Command::new(env::current_exe().unwrap());
    child.args(["exits::child", "--exact", "--nocapture"]);
    child.env("EXITS_ADDRESS", address).env("EXITS_FORM", form).env("EXITS_THREADS", threads);
    let output = tokio::task::spawn_blocking(move || child.output()).await.unwrap().unwrap();

    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{stderr}");
    stderr
}

/// Returns a collector for each transport and kind of runtime, with its address.
async fn collectors() -> Vec<(Node, String, &'static str)> {
    let mut collectors = Vec::new();
    for transport in ["tcp", "quic"] {
        for threads in ["one", "several"] {
            let node = septa_tokio::start().await.unwrap();
            let address = node.bind(format!("{transport}://127.0.0.1:0")).await.unwrap();
            collectors.push((node, address.to_string(), threads));
        }
    }
    collectors
}

async fn soon<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(60), future).await.unwrap()
}

async fn take(reports: &septa_driver::Channel, wanted: &str) {
    while !matches!(reports.recv().await.unwrap(), Received::Message { body, .. } if body == wanted) {}
}

#[tokio::test]
async fn the_last_message_on_an_open_channel_arrives() {
    for (node, address, threads) in collectors().await {
        let reports = node.channel("reports").unwrap();
        let (stderr, ()) =
            soon(async { tokio::join!(run(&address, "connected", threads), take(&reports, "last")) }).await;
        // Nothing has confirmed it, and a kernel can still discard it.
        assert!(stderr.contains("reports") || threads == "several", "{address}: {stderr}");
    }
}

#[tokio::test]
async fn a_finished_stream_arrives_and_an_unfinished_one_is_named() {
    for (node, address, threads) in collectors().await {
        let mut incoming = node.accept(ProtocolId::from_static("/upload/1")).unwrap();
        for form in ["stream", "unfinished stream"] {
            let stderr = run(&address, form, threads).await;
            let upload = soon(async { incoming.next().await.unwrap().stream.read_all(10).await }).await;
            if form == "stream" {
                assert_eq!(upload.unwrap(), "last", "{address}, {threads}");
            } else {
                upload.unwrap_err();
                assert!(stderr.contains("/upload/1"), "{address}, {threads}: {stderr}");
            }
        }
    }
}

#[tokio::test]
async fn messages_that_no_socket_has_taken_are_named() {
    for (node, address, threads) in collectors().await {
        let reports = node.channel("reports").unwrap();
        for (form, is_named) in [("flushed", false), ("large", true)] {
            let (stderr, ()) =
                soon(async { tokio::join!(run(&address, form, threads), take(&reports, "first")) }).await;
            assert_eq!(stderr.contains("reports"), is_named, "{address}, {form}, {threads}: {stderr}");
        }

        drop(reports);
        let stderr = run(&address, "unconnected", threads).await;
        assert!(stderr.contains("1 message") && stderr.contains("reports"), "{address}, {threads}: {stderr}");
    }
}

#[tokio::test]
async fn a_long_upload_arrives_or_is_named() {
    for (node, address, threads) in collectors().await {
        let mut incoming = node.accept(ProtocolId::from_static("/upload/1")).unwrap();
        for _ in 0..5 {
            let read = async { incoming.next().await.unwrap().stream.read_all(1 << 20).await };
            let (stderr, upload) = soon(async { tokio::join!(run(&address, "long stream", threads), read) }).await;
            assert!(upload.is_ok() || stderr.contains("/upload/1"), "{address}, {threads}: {stderr}");
        }
    }
}

#[tokio::test]
async fn responses_that_were_sent_are_not_named() {
    for address in ["tcp://127.0.0.1:0", "quic://127.0.0.1:0"] {
        for threads in ["one", "several"] {
            assert_eq!(soon(run(address, "calls", threads)).await, "", "{address}, {threads}");
        }
    }
}
