//! quinn, with rustls and ring.

use std::sync::Arc;

use quinn::{
    ClientConfig, Endpoint, Incoming, ServerConfig,
    rustls::{
        RootCertStore,
        pki_types::{CertificateDer, PrivatePkcs8KeyDer},
    },
};
use septa::sim::{Context, FaultKind, Test};
use tokio::net::lookup_host;

use super::workload::{CHAOS_LENGTH, repeat};
use crate::checks::assert_replays;

/// It takes several datagrams.
const MESSAGE_LEN: usize = 4000;

/// The server's certificate and key. They are created within the run, so that the seed determines them.
#[derive(Clone)]
struct Credentials {
    certificate: CertificateDer<'static>,
    key: Vec<u8>,
}

impl Default for Credentials {
    fn default() -> Self {
        let signed = rcgen::generate_simple_self_signed(["server".to_owned()]).expect("the name is valid");
        Self { certificate: signed.cert.der().clone(), key: signed.signing_key.serialize_der() }
    }
}

fn credentials(cx: &Context) -> Credentials {
    cx.shared(|credentials: &mut Credentials| credentials.clone())
}

#[tokio::main]
async fn server(credentials: Credentials) -> septa::Result<()> {
    let key = PrivatePkcs8KeyDer::from(credentials.key);
    let config = ServerConfig::with_single_cert(vec![credentials.certificate], key.into())?;
    let endpoint = Endpoint::server(config, "[::]:4433".parse()?)?;
    while let Some(incoming) = endpoint.accept().await {
        tokio::spawn(echo(incoming));
    }
    Ok(())
}

async fn echo(incoming: Incoming) -> septa::Result<()> {
    let connection = incoming.await?;
    let (mut sender, mut receiver) = connection.accept_bi().await?;
    sender.write_all(&receiver.read_to_end(MESSAGE_LEN).await?).await?;
    sender.finish()?;
    connection.closed().await;
    Ok(())
}

async fn client(cx: Context) -> septa::Result<()> {
    let mut roots = RootCertStore::empty();
    roots.add(credentials(&cx).certificate)?;
    let config = ClientConfig::with_root_certificates(Arc::new(roots))?;
    let endpoint = Endpoint::client("0.0.0.0:0".parse()?)?;
    let address = lookup_host("server:4433").await?.next().ok_or("the server has no address")?;
    let message: Vec<u8> = (0..=u8::MAX).cycle().take(MESSAGE_LEN).collect();

    repeat(&cx, async || {
        let connection = endpoint.connect_with(config.clone(), address, "server")?.await?;
        let (mut sender, mut receiver) = connection.open_bi().await?;
        sender.write_all(&message).await?;
        sender.finish()?;
        let echoed = receiver.read_to_end(MESSAGE_LEN).await?;
        assert_eq!(echoed, message);
        Ok(())
    })
    .await
}

fn echoes() -> Test {
    Test::new().chaos_length(CHAOS_LENGTH).process("server", |cx| server(credentials(&cx))).client("client", client)
}

#[test]
fn quinn_passes_and_replays() {
    assert_replays(echoes);
    echoes().check(0..20);
}

#[test]
fn quinn_survives_the_faults_of_datagrams() {
    echoes().faults([FaultKind::Loss, FaultKind::Reorder, FaultKind::Repeat]).check(0..20);
}
