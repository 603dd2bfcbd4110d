//! `septa identify`.

use septa_core::protocol::identify::{Info, Received};
use septa_driver::Connection;
use serde_json::json;

use super::Traffic;
use crate::{
    args::DialArgs,
    context::Context,
    failure::Failure,
    output::{Output, untrusted},
};

/// Asks the peer to identify itself and prints the answer.
pub(crate) async fn run(context: &Context, args: DialArgs) -> Result<(), Failure> {
    super::dial(context, &args, Traffic::Probes, async |connection| identify(connection, context.output).await).await
}

async fn identify(connection: Connection, output: Output) -> Result<(), Failure> {
    let received = connection
        .identify()
        .await
        .map_err(|error| super::hints::of_exchange("identify", &error, "check that the peer serves identify"))?;
    let addresses: Vec<String> = received.addrs().iter().map(ToString::to_string).collect();
    let Received { info, peer_record, .. } = received;
    let (peer, signed) = (connection.peer_id(), peer_record.valid().is_some());
    let protocols: Vec<&str> = info.protocols.iter().map(|protocol| protocol.as_str()).collect();
    let (over, transport) = super::transport_of(&connection);
    output.result(
        text((&peer.to_string(), &over), &info, (&addresses, signed), &protocols),
        json!({
            "ok": true,
            "peer": peer.to_string(),
            "transport": transport,
            "agent": info.agent_version,
            "protocol_version": info.protocol_version,
            "listen_addresses": addresses,
            "addresses_signed": signed,
            "observed_address": info.observed_addr.as_ref().map(ToString::to_string),
            "protocols": protocols,
        }),
    );
    Ok(())
}

fn text(
    (peer, transport): (&str, &str),
    info: &Info,
    (addresses, signed): (&[String], bool),
    protocols: &[&str],
) -> String {
    let observed = info.observed_addr.as_ref().map_or_else(|| "-".to_owned(), ToString::to_string);
    let said = |text: &Option<String>| text.as_deref().map_or_else(|| "-".to_owned(), untrusted);
    let mut lines = vec![
        format!("peer id           {peer}"),
        format!("agent             {}", said(&info.agent_version)),
        format!("protocol version  {}", said(&info.protocol_version)),
        format!("sees us as        {observed}"),
        format!("transport         {transport}"),
    ];
    let mark = if signed { " (signed)" } else { "" };
    lines.extend(addresses.iter().map(|address| format!("listens on        {address}{mark}")));
    lines.extend(protocols.iter().map(|protocol| format!("serves            {}", untrusted(protocol))));
    lines.join("\n")
}
