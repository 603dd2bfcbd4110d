//! The pages `/metrics`, `/health` and `/ready` of a running node.

mod metrics;

use std::{future::ready, io, net::SocketAddr, time::Duration};

use hyper::StatusCode;
use septa_tokio::{Cluster, Node};
use serde_json::json;

use self::metrics::Snapshot;
use crate::{
    escape,
    http::{JSON, Page, Server, TEXT, response},
};

/// Time for a client to send its request and read the response.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Serves the pages on `addr` until the server is dropped.
pub(crate) async fn serve(addr: SocketAddr, node: &Node, cluster: Option<&Cluster>) -> io::Result<Server> {
    let (node, cluster) = (node.clone(), cluster.cloned());
    Server::bind(addr, CONNECTION_TIMEOUT, move |request| {
        ready(page(request.uri().path(), &Snapshot::take(&node, cluster.as_ref())))
    })
    .await
}

fn page(path: &str, snapshot: &Snapshot) -> Page {
    let status = |is_ok| if is_ok { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    match path.trim_end_matches('/') {
        "/metrics" => match snapshot.encode() {
            Ok(text) => response(StatusCode::OK, metrics::CONTENT_TYPE, text),
            Err(error) => response(StatusCode::INTERNAL_SERVER_ERROR, TEXT, format!("{error}\n")),
        },
        // Problems of the cluster do not change the status: a liveness probe would restart all instances at once.
        "/health" => {
            let mut body = json!(snapshot.health);
            body["cluster_problems"] = json!(snapshot.problems);
            response(status(snapshot.health.is_healthy), JSON, escape::json(&body) + "\n")
        }
        "/ready" => {
            let verdict = if snapshot.is_ready { "ready\n" } else { "not ready\n" };
            let problems: String = snapshot.problems.iter().map(|problem| escape::line(problem) + "\n").collect();
            response(status(snapshot.is_ready), TEXT, format!("{verdict}{problems}"))
        }
        _ => response(StatusCode::NOT_FOUND, TEXT, "not found: try /metrics, /health or /ready\n"),
    }
}
