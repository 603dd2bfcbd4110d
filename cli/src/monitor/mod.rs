//! The pages `/metrics`, `/health` and `/ready` of a running node.

mod accept;
#[cfg(test)]
pub(crate) mod fuzz;

use std::{future::ready, io, net::SocketAddr, time::Duration};

use hyper::{
    Request, StatusCode,
    body::Incoming,
    header::{ACCEPT, HOST, HeaderValue, VARY},
};
use septa_driver::{Node, cluster::Cluster};
use serde_json::json;

use crate::{
    escape,
    http::{JSON, Page, Server, TEXT, USE_LOCAL_HOST, local_host, response},
    settings::advice,
};

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const PROMETHEUS_TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Time for a client to send its request and read the response.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Serves the pages on `addr` until the server is dropped.
pub(crate) async fn serve(addr: SocketAddr, node: &Node, cluster: Option<&Cluster>) -> io::Result<Server> {
    let (node, cluster) = (node.clone(), cluster.cloned());
    // Elsewhere any name can be right: Prometheus and kubelet use a pod's IP, and people the name of a service.
    let checks_host = addr.ip().to_canonical().is_loopback();
    let answer = move |request: Request<Incoming>| {
        // Browsers always send a host. Some probes send none.
        if checks_host && request.headers().contains_key(HOST) && local_host(&request).is_none() {
            return ready(response(StatusCode::FORBIDDEN, TEXT, format!("{USE_LOCAL_HOST}\n")));
        }
        ready(page(&request, &node, cluster.as_ref()))
    };
    Server::bind(addr, CONNECTION_TIMEOUT, answer).await
}

fn page(request: &Request<Incoming>, node: &Node, cluster: Option<&Cluster>) -> Page {
    let health = node.health();
    let is_ready = health.is_running && cluster.is_none_or(Cluster::is_ready);
    let problems: Vec<String> = cluster.into_iter().flat_map(Cluster::problems).map(advice).collect();
    let status = |is_ok| if is_ok { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    match request.uri().path().trim_end_matches('/') {
        "/metrics" => {
            let mut metrics = node.metrics();
            metrics.add("septa_ready", "1 if /ready succeeds.", &[], is_ready);
            let accepted = request.headers().get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
            let mut page = if accept::prefers_text(&Vec::from_iter(accepted).join(",")) {
                response(StatusCode::OK, PROMETHEUS_TEXT, metrics.to_string())
            } else {
                response(StatusCode::OK, OPEN_METRICS, metrics.to_open_metrics())
            };
            page.headers_mut().insert(VARY, HeaderValue::from_static("accept"));
            page
        }
        // Problems of the cluster do not change the status: a liveness probe would restart all instances at once.
        "/health" => {
            let mut body = json!(health);
            body["cluster_problems"] = json!(problems);
            response(status(health.is_healthy), JSON, escape::json(&body) + "\n")
        }
        "/ready" => {
            let verdict = if is_ready { "ready\n" } else { "not ready\n" };
            let problems: String = problems.iter().map(|problem| escape::line(problem) + "\n").collect();
            response(status(is_ready), TEXT, format!("{verdict}{problems}"))
        }
        _ => response(StatusCode::NOT_FOUND, TEXT, "not found: try /metrics, /health or /ready\n"),
    }
}
