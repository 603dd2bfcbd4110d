//! The transport, as a `Swarm` sees it.

use std::assert_matches;

use futures::StreamExt;
use septa::sim::{Context, Failure, Test, plan_of, play};

use super::{
    peer::new_swarm,
    sim,
    stock::{
        Multiaddr, Swarm, TransportError,
        core::ConnectedPoint,
        multiaddr::Protocol,
        ping,
        swarm::{DialError, SwarmEvent},
    },
};

const ANY: &str = "/ip4/0.0.0.0/tcp/4001";

type Pinger = Swarm<ping::Behaviour>;

fn listening(cx: &Context) -> septa::Result<Pinger> {
    let mut swarm = new_swarm(cx, ping::Behaviour::default())?;
    swarm.listen_on(ANY.parse()?)?;
    Ok(swarm)
}

async fn server(cx: Context) -> septa::Result<()> {
    listening(&cx)?.count().await;
    Ok(())
}

async fn connect(swarm: &mut Pinger, address: Multiaddr) -> Result<(), DialError> {
    swarm.dial(address)?;
    loop {
        match swarm.select_next_some().await {
            SwarmEvent::ConnectionEstablished { endpoint, .. } if endpoint.is_dialer() => return Ok(()),
            SwarmEvent::OutgoingConnectionError { error, .. } => return Err(error),
            _ => {}
        }
    }
}

#[test]
fn a_swarm_reaches_a_septa_node_in_every_seed() {
    let client = |cx: Context| async move { Ok(connect(&mut listening(&cx)?, sim::address(&cx, "septa")).await?) };
    Test::new().faults([]).host("septa", |_| async { Ok(()) }).client("client", client).check(0..3);
}

#[test]
fn a_listener_reports_its_addresses_and_frees_its_port() {
    let client = |cx: Context| async move {
        let mut swarm = new_swarm(&cx, ping::Behaviour::default())?;
        let listener = swarm.listen_on(ANY.parse()?)?;
        let second = swarm.listen_on(ANY.parse()?);
        assert_matches!(second, Err(TransportError::Other(_)));

        let mut own = sim::address(&cx, "client");
        own.pop();
        for expected in ["/ip4/127.0.0.1/tcp/4001".parse()?, own] {
            let event = swarm.select_next_some().await;
            assert_matches!(&event, SwarmEvent::NewListenAddr { address, .. } if *address == expected);
        }

        swarm.remove_listener(listener);
        let event = swarm.select_next_some().await;
        assert_matches!(event, SwarmEvent::ListenerClosed { .. });
        swarm.listen_on(ANY.parse()?)?;
        Ok(())
    };
    Test::new().faults([]).client("client", client).check(0..1);
}

#[test]
fn names_resolve_and_other_addresses_are_refused() {
    let client = |cx: Context| async move {
        let mut swarm = listening(&cx)?;
        connect(&mut swarm, "/dns/server/tcp/4001".parse()?).await?;
        connect(&mut swarm, "/dns4/server/tcp/4001".parse()?).await?;

        for (address, expected) in [
            ("/dns6/server/tcp/4001", "NotFound"),
            ("/dns4/unknown/tcp/4001", "NotFound"),
            ("/dns4/server/tcp/4002", "ConnectionRefused"),
            ("/dns4/server/tcp/4001/p2p-circuit", "MultiaddrNotSupported"),
            ("/dns4/server/udp/4001/quic-v1", "MultiaddrNotSupported"),
            (ANY, "MultiaddrNotSupported"),
        ] {
            let result = connect(&mut swarm, address.parse()?).await;
            assert!(format!("{result:?}").contains(expected), "{address}: {result:?}");
        }
        Ok(())
    };
    Test::new().faults([]).host("server", server).client("client", client).check(0..1);
}

#[test]
fn a_dial_comes_from_the_listening_port() {
    let acceptor = |cx: Context| async move {
        let mut swarm = listening(&cx)?;
        loop {
            if let SwarmEvent::ConnectionEstablished { endpoint, .. } = swarm.select_next_some().await
                && let ConnectedPoint::Listener { send_back_addr, .. } = endpoint
            {
                assert_eq!(send_back_addr.iter().last(), Some(Protocol::Tcp(4001)));
                return Ok(());
            }
        }
    };
    Test::new().faults([]).client("dialer", |cx| dial(cx, "acceptor")).client("acceptor", acceptor).check(0..1);
}

#[test]
fn hosts_that_dial_each_other_at_the_start_connect() {
    Test::new().faults([]).client("a", |cx| dial(cx, "b")).client("b", |cx| dial(cx, "a")).check(0..3);
}

/// Returns while its swarm goes on listening in a task.
async fn dial(cx: Context, name: &str) -> septa::Result<()> {
    let mut swarm = listening(&cx)?;
    connect(&mut swarm, sim::address(&cx, name)).await?;
    tokio::spawn(swarm.count());
    Ok(())
}

#[test]
fn a_missing_redial_is_found_and_shrunk_to_one_fault() {
    let client = |cx: Context| async move {
        let mut swarm = listening(&cx)?;
        connect(&mut swarm, sim::address(&cx, "server")).await?;
        swarm.by_ref().take_until(cx.chaos()).count().await;
        if swarm.is_connected(&sim::peer_id(&cx, "server")) { Ok(()) } else { Err("disconnected".into()) }
    };
    let test = Test::new().host("server", server).client("client", client);

    let outcome = play(&test, &plan_of(&test, 0, None));
    assert!(outcome.result.is_err());
    let failure = Failure::shrink(&test, outcome);
    assert!(failure.why().contains("disconnected"), "{failure}");
    assert_eq!(failure.smallest.plan.faults.len(), 1, "{failure}");
}
