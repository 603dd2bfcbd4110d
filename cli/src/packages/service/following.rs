//! Adds, lists and drops the followed registries.

use std::time::Duration;

use septa_core::{Multiaddr, PeerId};
use septa_driver::registry::{Access, Notice, Registry};
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use super::{Job, Service, crates, reaching::followers};
use crate::{
    failure::Failure,
    output::warn,
    own_sockets::{all_addresses, without_fallbacks},
};

/// Maximum number of addresses remembered for a registry; the oldest is dropped. Bounds the dials of each command.
const MAX_ADDRESSES: usize = 8;
/// Time that `follow` looks for a first follower.
const FIRST_SEARCH: Duration = Duration::from_secs(5);
/// Time that a command's node stays to meet a second follower, such as the mirror, for when the first is away.
const INTRODUCTION: Duration = Duration::from_millis(500);

impl Service {
    /// Follows a registry from now on, if it does not already, and remembers further addresses for it.
    ///
    /// With `access`, that changes too.
    pub(super) async fn follow(
        &self,
        key: PeerId,
        addresses: &[Multiaddr],
        access: Option<&Access>,
    ) -> Result<Registry, Failure> {
        if access.is_some() && self.options.key.is_some() {
            let what = "this home folder belongs to a closed team, whose key decides who can read its registries";
            return Err(Failure::new(what, "choose another --home"));
        }

        let mut state = self.state.lock().await;
        if let (Ok(registry), Some(access)) = (self.registry(key), access)
            && registry.access().encode() != access.encode()
        {
            self.registries.send_modify(|all| _ = all.remove(&key));
            registry.shutdown().await;
        }
        let registry = match self.registry(key) {
            Ok(registry) => registry,
            Err(_) => {
                let mirrors = self.options.mirror && !self.options.is_temporary;
                let mut builder = Registry::builder(&self.node, &self.files, key).mirror(mirrors);
                if let Some(access) = access {
                    builder = builder.access(access.clone());
                }
                builder.follow().await?
            }
        };
        state.change(&self.options.home, |state| {
            let known = state.registries.entry(key).or_default();
            let older = known.iter().filter(|address| !addresses.contains(address));
            *known = addresses.iter().chain(older).take(MAX_ADDRESSES).cloned().collect();
        })?;
        if self.registries.send_if_modified(|all| all.insert(key, registry.clone()).is_none()) {
            if !self.options.is_temporary {
                let (registry, files) = (registry.clone(), self.files.clone());
                tokio::spawn(async move {
                    if registry.synced().await.is_ok() {
                        crates::describe_earlier(&registry, &files).await;
                    }
                });
            }
            let registry = registry.clone();
            tokio::spawn(async move {
                while let Some(notice) = registry.next_notice().await {
                    match notice {
                        Notice::NowPrivate => warn(format_args!(
                            "your registry now needs a read key; give your team the line that septa follow prints, \
                             or let anybody read it with septa follow {key} --public"
                        )),
                        notice => warn(notice),
                    }
                }
            });
        }
        Ok(registry)
    }

    /// Returns the remembered addresses of a registry.
    pub(super) async fn given_addresses(&self, key: PeerId) -> Vec<Multiaddr> {
        self.state.lock().await.registries.get(&key).cloned().unwrap_or_default()
    }

    /// Returns the remembered addresses of a registry, followed by those of this node.
    pub(super) async fn all_addresses(&self, key: PeerId) -> Vec<Multiaddr> {
        let own = without_fallbacks(all_addresses(&self.node).await);
        let given = self.given_addresses(key).await.into_iter().filter(|address| !own.contains(address));
        given.chain(own.clone()).take(MAX_ADDRESSES).collect()
    }

    /// Returns the command with which others follow a registry.
    pub(super) async fn invitation(&self, registry: &Registry) -> String {
        let key = registry.owner();
        let mut line = format!("septa follow {key}");
        for address in self.all_addresses(key).await {
            // A shell would take the brackets of an IPv6 address for a pattern.
            let short = address.socket_addr().filter(|socket| socket.is_ipv4());
            line += &short.map_or_else(|| format!(" {address}"), |socket| format!(" {socket}"));
        }
        if self.options.swarm_key.is_some() {
            line += " --swarm-key FILE";
        }
        if self.options.key.is_some() {
            line += " --key-file FILE";
        }
        match registry.access() {
            Access::Public => line,
            // Other users of a machine can read the arguments of a program, but `echo` is a part of the shell.
            read_key => format!("echo {read_key} | {line} --read-key -"),
        }
    }

    async fn describe(&self, registry: &Registry) -> Value {
        let publishers: Value = registry.inspect(|catalogue| {
            catalogue.publishers().map(|(key, name)| json!({ "name": name.as_str(), "key": key })).collect()
        });
        let key = registry.key();
        let is_removed = registry.inspect(|catalogue| catalogue.is_removed(&key));
        let invitation = self.invitation(registry).await;
        json!({
            "registry": registry.owner(),
            "key": key,
            "name": registry.name().map(|name| name.to_string()),
            "removed": is_removed,
            "packages": registry.inspect(|catalogue| catalogue.search("").len()),
            "publishers": publishers,
            "followers": registry.followers(),
            "conflicts": registry.conflicts().iter().map(ToString::to_string).collect::<Value>(),
            "follow": invitation,
        })
    }
}

impl Job<'_> {
    pub(super) async fn follow(&self, key: PeerId, addresses: &[Multiaddr]) -> Result<Value, Failure> {
        let (service, limit) = (self.service, self.call.timeout);
        let registry = service.follow(key, addresses, self.access()).await?;
        // The owner needs no other node, and may have typed its own address.
        if key == registry.key() {
            self.catch_up(&registry).await;
            return Ok(service.describe(&registry).await);
        }
        let is_connected = |peer: PeerId| service.node.connection(&peer).is_some();
        let unreached = |cause: &str| {
            let check = if addresses.iter().filter_map(Multiaddr::peer_id).chain([key]).any(is_connected) {
                "ask a member for the line that septa follow prints there, and type all of it"
            } else if addresses.is_empty() {
                "add the ADDRESS of one"
            } else {
                "check that septa node runs there"
            };
            let hint = format!("{check}; the registry stays followed until septa unfollow {key}");
            Failure::new(format_args!("no node of the registry was reached: {cause}"), hint)
        };
        let search_timeout = FIRST_SEARCH.min(limit);
        if !addresses.is_empty() && !registry.followers().is_empty() {
            let _ = timeout(search_timeout, service.dial(&registry)).await;
        }
        service.reach(&registry, Instant::now(), search_timeout).await.map_err(|cause| unreached(&cause))?;
        if !self.while_followed(&registry, registry.synced()).await {
            return Err(unreached("its catalogue did not arrive"));
        }
        if service.options.is_temporary {
            let _ = timeout(INTRODUCTION, followers(&registry, 2)).await;
        }
        Ok(service.describe(&registry).await)
    }

    pub(super) async fn unfollow(&self, key: PeerId) -> Result<Value, Failure> {
        let mut state = self.service.state.lock().await;
        state.change(&self.service.options.home, |state| _ = state.registries.remove(&key))?;
        if let Ok(registry) = self.service.registry(key) {
            self.service.registries.send_modify(|all| _ = all.remove(&key));
            registry.shutdown().await;
        } else {
            self.events.warn(format!("the registry {key} was not followed")).await;
        }
        Ok(json!({ "registry": key }))
    }

    pub(super) async fn list(&self) -> Result<Value, Failure> {
        let mut registries = Vec::new();
        for registry in self.current_registries().await.unwrap_or_default() {
            registries.push(self.service.describe(&registry).await);
        }
        Ok(json!({ "key": self.service.node.peer_id(), "registries": registries }))
    }
}
