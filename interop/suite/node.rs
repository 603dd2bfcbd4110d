//! Septa's node for the transport tests of libp2p's `unified-testing`. `README.md` lists its variables.

mod redis;

use std::{env, error::Error, future::pending, net::IpAddr, process::ExitCode, time::Instant};

use redis::Redis;
use septa_core::{Multiaddr, connection::DialSecurity, multiaddr::Transport};
use septa_driver::Node;

type Failure = Box<dyn Error>;

#[tokio::main]
async fn main() -> ExitCode {
    let Err(error) = run().await else { return ExitCode::SUCCESS };
    eprintln!("error: {error}");
    ExitCode::FAILURE
}

async fn run() -> Result<(), Failure> {
    let is_dialer = choice("IS_DIALER", &[("true", true), ("false", false)])?;
    let transports = [("tcp", Transport::Tcp), ("ws", Transport::WebSocket), ("quic-v1", Transport::Quic)];
    let transport = choice("TRANSPORT", &transports)?;
    let mut builder = Node::builder(septa_driver::adapter::new_identity()?);
    if transport != Transport::Quic {
        choice("MUXER", &[("yamux", ())])?;
        let security = choice("SECURE_CHANNEL", &[("noise", DialSecurity::Noise), ("tls", DialSecurity::Tls)])?;
        builder = builder.dial_security(security).tls(security == DialSecurity::Tls);
    }
    let node = septa_tokio::build_node(builder)?;
    let key = format!("{}_listener_multiaddr", variable("TEST_KEY")?);
    let mut redis = Redis::connect(&variable("REDIS_ADDR")?)?;
    if is_dialer {
        return dial(&node, &redis.pop(&key)?.parse()?).await;
    }
    let ip: IpAddr = variable("LISTENER_IP")?.parse()?;
    // The dialer is in the network of Redis.
    let ip = if ip.is_unspecified() { redis.local_ip()? } else { ip };
    let addr = node.bind(&transport.at((ip, 0).into())).await?;
    redis.push(&key, &addr.to_string())?;
    // The suite aborts a test whose listener ends.
    pending().await
}

async fn dial(node: &Node, addr: &Multiaddr) -> Result<(), Failure> {
    let start = Instant::now();
    let connection = node.connect_to(addr).await?;
    let ping = connection.ping().await?;
    let [total, ping] = [start.elapsed(), ping].map(|time| time.as_secs_f64() * 1000.0);
    eprintln!("pinged {addr} with {:?}", connection.security());
    println!("latency:\n  handshake_plus_one_rtt: {total:.3}\n  ping_rtt: {ping:.3}\n  unit: ms");
    Ok(())
}

fn variable(name: &str) -> Result<String, Failure> {
    env::var(name).map_err(|error| format!("{name}: {error}").into())
}

fn choice<T: Copy>(name: &str, choices: &[(&str, T)]) -> Result<T, Failure> {
    let value = variable(name)?;
    let found = choices.iter().find(|(known, _)| *known == value);
    Ok(found.ok_or_else(|| format!("{name}={value} is not supported"))?.1)
}
