//! The pages `/metrics`, `/health` and `/ready` of a running node.

mod http;
mod metrics;

use std::{io, net::SocketAddr};

use hyper::{Response, StatusCode};
use septa_tokio::{Cluster, Node};
use serde_json::json;

pub(crate) use self::http::Server as Monitor;
use self::{
    http::{TEXT, response},
    metrics::Snapshot,
};
use crate::escape;

/// Serves the pages on `addr` until the server is dropped.
pub(crate) async fn serve(addr: SocketAddr, node: &Node, cluster: Option<&Cluster>) -> io::Result<Monitor> {
    let (node, cluster) = (node.clone(), cluster.cloned());
    Monitor::bind(addr, http::CONNECTION_TIMEOUT, move |path| page(path, &Snapshot::take(&node, cluster.as_ref())))
        .await
}

fn page(path: &str, snapshot: &Snapshot) -> Response<String> {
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
            response(status(snapshot.health.is_healthy), "application/json", escape::json(&body) + "\n")
        }
        "/ready" => {
            let verdict = if snapshot.is_ready { "ready\n" } else { "not ready\n" };
            let problems: String = snapshot.problems.iter().map(|problem| escape::line(problem) + "\n").collect();
            response(status(snapshot.is_ready), TEXT, format!("{verdict}{problems}"))
        }
        _ => response(StatusCode::NOT_FOUND, TEXT, "not found: try /metrics, /health or /ready\n".to_owned()),
    }
}
