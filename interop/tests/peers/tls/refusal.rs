//! One end does not accept the other's certificate.

use std::time::Duration;

use septa_core::{
    connection::{CloseReason, ProtocolError},
    tls,
};
use septa_driver::Node;
use septa_interop::{ECHO, exchange};

use super::pair::{build, dial, echo_protocol, septa, septa_with_tls, stock};
use crate::peer::Program;

const BAD_CERTIFICATE: tls::Alert = tls::Alert(42);

/// Dials and sends a request. Returns the text of the first error, and the reason of the close if the connection has
/// opened: in TLS 1.3, the dialer's handshake ends before the listener sees its certificate.
///
/// With `busy_for`, the handshake's last message leaves first, and then the runtime's only thread is blocked.
async fn refused(septa: &Node, addr: &str, busy_for: Option<Duration>) -> (String, Option<CloseReason>) {
    let connection = match dial(septa, addr).await {
        Ok(connection) => connection,
        Err(error) => return (error.to_string(), None),
    };
    if let Some(pause) = busy_for {
        tokio::task::yield_now().await;
        std::thread::sleep(pause);
    }
    let text = match connection.open_stream(&[echo_protocol()]).await {
        Ok(stream) => exchange::request(&ECHO, stream, 1000).await.unwrap_err().to_string(),
        Err(error) => error.to_string(),
    };
    (text, Some(connection.closed().await))
}

/// A TCP reset follows the alert. A busy dialer notices it by a failed write, before it has read the alert.
pub(super) async fn an_alert_tells_that_the_certificate_was_refused(program: Program) {
    let peer = stock(program, "tls pinned").await;
    let expected = CloseReason::Protocol(ProtocolError::Tls(tls::Error::CertificateRefused(BAD_CERTIFICATE)));
    for busy_for in [None, Some(Duration::from_millis(50))].repeat(10) {
        let (text, reason) = refused(&build(septa_with_tls()), &peer.addr, busy_for).await;
        assert!(text.contains("the peer refused this node's certificate (bad_certificate)"), "{busy_for:?}: {text}");
        assert!(reason.as_ref().is_none_or(|reason| *reason == expected), "{reason:?}");
    }
}

/// js-libp2p checks the certificate after the handshake, and then resets the connection.
pub(super) async fn a_refusal_without_an_alert_is_a_denial(program: Program) {
    let (peer, septa) = (stock(program, "tls pinned").await, build(septa_with_tls()));
    let (text, reason) = refused(&septa, &peer.addr, None).await;
    assert!(text.contains("denied by the peer"), "{text}");
    assert!(reason.as_ref().is_none_or(CloseReason::is_denial), "{reason:?}");
}

pub(super) async fn septa_refuses_another_peer(program: Program) {
    let (peer, stranger) = (stock(program, "tls").await, build(septa()).peer_id());
    let addr = peer.addr.replace(peer.id(), &stranger.to_string());
    let text = dial(&build(septa_with_tls()), &addr).await.unwrap_err().to_string();
    assert!(text.contains(&format!("expected peer {stranger}, found {}", peer.id())), "{text}");
}
