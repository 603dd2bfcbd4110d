//! The server as an async node.

use std::sync::Arc;

use septa_core::Format;
use septa_driver::{
    Node,
    channel::{Channel, Received},
    mesh::{Mesh, Topic, bootstrap},
    requests::{Request, RequestOptions, Requests},
};

use crate::{
    Fallible,
    server::{CALLS, DOWNLOADS, FILE, NAME, SHUTDOWN_TIMEOUT, Server},
};

pub(crate) async fn serve(server: Arc<Server>) -> Fallible {
    let runtime = &server.runtime;
    let builder = Node::builder(Server::identity()).config(server.scale.node());
    let node = builder.connection_config(server.scale.connection()).build(runtime.clone())?;

    let requests = requests(&node, server.options.shares_stream, server.scale.requests())?;
    if let Some(max) = server.options.max_handlers {
        requests.set_max_handlers(max);
    }
    let channel = node.channel_with(NAME, server.scale.channel())?;
    let mesh = mesh(&node)?;
    runtime.spawn("requests", Box::pin(take_requests(server.clone(), requests)));
    runtime.spawn("channel", Box::pin(read_channel(server.clone(), channel)));
    runtime.spawn("topic", Box::pin(read_topic(server.clone(), mesh.subscribe(NAME)?)));
    node.serve(DOWNLOADS, |_, mut stream| async move { Ok(stream.send(&FILE).await?) })?;
    node.bind(&server.transport.at(server.addr)).await?;

    while !server.state().must_stop {
        runtime.sleep(server.scale.read_pause).await;
    }
    let _ = node.shutdown_gracefully(SHUTDOWN_TIMEOUT).await;
    Ok(())
}

pub(crate) fn requests(node: &Node, shares_stream: bool, options: RequestOptions) -> Fallible<Requests> {
    if shares_stream {
        return Ok(node.requests(NAME, options)?);
    }
    Ok(node.typed_requests_with::<(), ()>(CALLS, Format::Json, options)?.untyped().clone())
}

/// Starts gossip without discovery, which would connect the clients to each other.
pub(crate) fn mesh(node: &Node) -> Fallible<Mesh> {
    let bootstrap = bootstrap::Config { min_peers: 0, ..bootstrap::Config::default() };
    Ok(Mesh::builder(node).bootstrap_config(bootstrap).exchange(false).build()?)
}

async fn take_requests(server: Arc<Server>, requests: Requests) {
    while let Some(request) = requests.next().await {
        server.runtime.spawn("handler", Box::pin(handle(server.clone(), request)));
    }
}

async fn handle(server: Arc<Server>, request: Request) {
    let order = server.begin_handler(request.body());
    if order.is_cancellable() {
        request.cancelled().await;
    } else {
        server.runtime.sleep(order.work).await;
    }
    // The caller may have given up.
    let _ = request.respond(server.end_handler(order));
}

async fn read_channel(server: Arc<Server>, channel: Channel) {
    while let Some(received) = channel.recv().await {
        if let Received::Message { body, .. } = received {
            server.take_message(&body);
        }
        server.runtime.sleep(server.scale.read_pause).await;
    }
}

async fn read_topic(server: Arc<Server>, topic: Topic) {
    while let Ok(message) = topic.recv().await {
        server.take_message(&message.data);
    }
}
