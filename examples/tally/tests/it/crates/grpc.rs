//! tonic, with its health service, which needs no `protoc`.

use septa::sim::{Context, Test};
use tonic::transport::{Endpoint, Server};
use tonic_health::pb::{HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient};

use super::workload::{CHAOS_LENGTH, repeat};
use crate::checks::assert_replays;

#[tokio::main]
async fn server() -> septa::Result<()> {
    let (_reporter, service) = tonic_health::server::health_reporter();
    Server::builder().serve("0.0.0.0:50051".parse()?, service).await?;
    Ok(())
}

async fn client(cx: Context) -> septa::Result<()> {
    let mut client = HealthClient::new(Endpoint::from_static("http://server:50051").connect_lazy());
    repeat(&cx, async || {
        let response = client.check(HealthCheckRequest::default()).await?;
        assert_eq!(response.get_ref().status(), ServingStatus::Serving);
        Ok(())
    })
    .await
}

fn health_checks() -> Test {
    Test::new().chaos_length(CHAOS_LENGTH).process("server", |_| server()).client("client", client)
}

#[test]
fn tonic_passes_and_replays() {
    assert_replays(health_checks);
    health_checks().check(0..20);
}
