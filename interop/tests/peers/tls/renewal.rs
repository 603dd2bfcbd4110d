//! Keys that change in the middle of a transfer.

use septa_core::{Role, connection::Config};

use super::{
    connections::expected_security,
    pair::{Pair, septa_with_tls, stock},
    tap::Tap,
};
use crate::peer::Program;

/// Each end sends this twice: as a request and as an echo.
const LENGTH: usize = 4 << 20;
/// The most plaintext in a record.
const RECORD: usize = 16 << 10;
const RECORDS_PER_KEY: u32 = 3;

pub(super) async fn septa_renews_its_key_during_a_transfer(program: Program, role: Role) {
    let (mut peer, tap) = (stock(program, "tls").await, Tap::default());
    let config = Config { tls_records_per_key: RECORDS_PER_KEY, ..Config::default() };
    let mut pair = Pair::tapped(septa_with_tls().connection_config(config), role, &mut peer, &tap).await;
    pair.echo(LENGTH).await;
    assert_eq!(pair.security().await, expected_security(program, role));
    let (renewals, at_least) = (tap.key_updates(role), 2 * LENGTH / RECORD / RECORDS_PER_KEY as usize);
    assert!(renewals >= at_least, "{renewals} renewals instead of {at_least}");
}

/// Septa's own limit is far away, so each of its KeyUpdates is an answer. One answer can cover several requests.
pub(super) async fn septa_answers_requests_to_renew(program: Program, role: Role) {
    let (mut peer, tap) = (stock(program, "tls renew").await, Tap::default());
    let mut pair = Pair::tapped(septa_with_tls(), role, &mut peer, &tap).await;
    pair.echo(LENGTH).await;
    let peer_role = if role == Role::Dialer { Role::Listener } else { Role::Dialer };
    let (requests, answers) = (tap.key_updates(peer_role), tap.key_updates(role));
    assert!((2..=requests).contains(&answers), "{answers} answers to {requests} requests");
}
