//! Adds to a failure what the hosts were waiting for, and its likely causes.

use std::sync::{PoisonError, atomic::Ordering};

use septa_sim_engine::Failed;

use super::{
    context::{Common, PORT},
    member::{Member, Role},
    progress::CLIENTS_RETURN,
};
use crate::{hints, platform, profile::Profile};

/// Maximum number of members that the report of a hang describes.
const MAX_DESCRIBED: usize = 12;

pub(super) fn explain(mut failed: Failed, members: &[Member], common: &Common) -> Failed {
    if let Failed::Unmet { wish, why } = &mut failed
        && wish == CLIENTS_RETURN
    {
        why.push_str(&describe_hang(members, common));
    }
    platform::suspect_abandoned_locks();
    suspect_addresses(&failed, common);
    hints::append_to(&mut failed);
    failed
}

/// Returns lines for the clients that have not returned, and then for the hosts.
fn describe_hang(members: &[Member], common: &Common) -> String {
    let clients = members.iter().filter(|member| common.progress.is_running_client(&member.name));
    let hosts = members.iter().filter(|member| member.role == Role::Host);
    let waiting = Vec::from_iter(clients.chain(hosts));

    let mut text = String::new();
    for Member { name, added_at, .. } in waiting.iter().take(MAX_DESCRIBED) {
        text.push_str(&format!("\n  '{name}' (added at {}:{})", added_at.file(), added_at.line()));
        if let Some(waits) = platform::describe_waits(name) {
            text.push_str(&format!(" {waits}"));
        }
        if let Some(exit) = common.progress.last_exit(name) {
            text.push_str(&format!("\n    its last exit: {exit}"));
        }
    }
    if waiting.len() > MAX_DESCRIBED {
        text.push_str(&format!("\n  and {} more", waiting.len() - MAX_DESCRIBED));
    }
    text
}

/// Names the usual reasons why a process is not found at its address.
fn suspect_addresses(failed: &Failed, common: &Common) {
    for name in common.looked_up.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        let profile = Profile::of(name);
        let Some(&(_, ip)) = common.peers.get(name) else { continue };
        let default_address = common.transport.at((ip, PORT).into()).to_string();
        if profile.is_process && failed.to_string().contains(&default_address) {
            hints::add(format!(
                "`cx.address` names the port {PORT}. Nothing is forwarded to a process, and its loopback is private. If \
                 '{name}' listens on another port, use `cx.address_at`."
            ));
        }
        if profile.is_process && !profile.has_taken_key.load(Ordering::Relaxed) {
            hints::add(format!(
                "'{name}' has not used the key that `cx.address` and `cx.peer_id` name. A process gets it from \
                 `load_or_create_identity` or `cx.identity()`, and must listen on a fixed port outside its loopback."
            ));
        }
    }
}
