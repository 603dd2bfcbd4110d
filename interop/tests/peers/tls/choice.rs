//! Whether two ends choose TLS, Noise or neither.

use septa_core::{
    Role,
    connection::{DialSecurity, Security},
};
use septa_driver::NodeBuilder;

use super::{
    connections::expected_security,
    pair::{Pair, build, dial, septa, septa_with_tls, stock},
};
use crate::peer::{Peer, Program};

async fn chosen(septa: NodeBuilder, role: Role, peer: &mut Peer) -> Security {
    Pair::new(septa, role, peer).await.security().await
}

async fn assert_nothing_in_common(septa: NodeBuilder, peer: &Peer) {
    let text = dial(&build(septa), &peer.addr).await.unwrap_err().to_string();
    assert!(text.contains("no security protocol in common with the peer"), "{text}");
}

/// Septa's listeners accept TLS, so it is the dialing peer that keeps those tests on Noise.
pub(super) async fn the_other_tables_use_noise(program: Program) {
    assert_eq!(chosen(septa(), Role::Listener, &mut stock(program, "").await).await, Security::Noise);
}

pub(super) async fn a_noise_listener_needs_the_fallback(program: Program) {
    let mut peer = stock(program, "").await;
    assert_nothing_in_common(septa_with_tls(), &peer).await;
    let with_fallback = septa().dial_security(DialSecurity::TlsOrNoise);
    assert_eq!(chosen(with_fallback, Role::Dialer, &mut peer).await, Security::Noise);
}

pub(super) async fn a_tls_listener_needs_tls(program: Program) {
    let mut peer = stock(program, "tls").await;
    assert_nothing_in_common(septa(), &peer).await;
    let with_fallback = septa().dial_security(DialSecurity::TlsOrNoise);
    assert_eq!(chosen(with_fallback, Role::Dialer, &mut peer).await, expected_security(program, Role::Dialer));
}

pub(super) async fn a_default_dialer_prefers_tls(program: Program) {
    let mut peer = stock(program, "tls defaults").await;
    assert_eq!(chosen(septa(), Role::Listener, &mut peer).await, expected_security(program, Role::Listener));
    assert_eq!(chosen(septa().tls(false), Role::Listener, &mut peer).await, Security::Noise);
    assert_eq!(chosen(septa(), Role::Dialer, &mut peer).await, Security::Noise);
}

mod kubo {
    use std::assert_matches;

    use septa_core::connection::Security;

    use crate::{
        kubo::Kubo,
        netns::isolated,
        tls::pair::{build, listen, next_connection, septa, within},
    };

    async fn chosen_by(kubo: Kubo) -> Security {
        let septa = build(septa());
        let accepted = next_connection(&septa);
        kubo.line(&["swarm", "connect", &listen(&septa).await]).await;
        let connection = accepted.await;
        connection.ping().await.unwrap();
        connection.security().unwrap()
    }

    #[tokio::test]
    async fn dials_with_tls_except_in_the_other_tests() {
        isolated(within(async {
            assert_matches!(chosen_by(Kubo::start_with_tls().await).await, Security::Tls(_));
            assert_eq!(chosen_by(Kubo::start().await).await, Security::Noise);
        }))
        .await;
    }
}
