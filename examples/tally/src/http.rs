//! The API for clients.

use axum::{
    Json, Router,
    extract::{DefaultBodyLimit, State},
    http::StatusCode,
    routing::{get, post},
};
use septa::PeerId;

use crate::store::{Store, Totals, Vote};

/// The maximum bytes of a vote as JSON, so that a batch of votes fits into one request to a peer.
const MAX_VOTE_LEN: usize = 1024;

type Response<T> = Result<T, (StatusCode, String)>;

#[derive(Clone)]
struct App {
    store: Store,
    peers: Vec<PeerId>,
}

pub fn router(store: Store, peers: Vec<PeerId>) -> Router {
    Router::new()
        .route("/votes", post(cast))
        .route("/totals", get(totals))
        .layer(DefaultBodyLimit::max(MAX_VOTE_LEN))
        .with_state(App { store, peers })
}

async fn cast(State(app): State<App>, Json(vote): Json<Vote>) -> Response<StatusCode> {
    app.store.insert(vec![vote], app.peers).await.map_err(unavailable)?;
    Ok(StatusCode::NO_CONTENT)
}

async fn totals(State(app): State<App>) -> Response<Json<Totals>> {
    app.store.totals().await.map(Json).map_err(unavailable)
}

fn unavailable(error: septa::Error) -> (StatusCode, String) {
    (StatusCode::SERVICE_UNAVAILABLE, error.to_string())
}
