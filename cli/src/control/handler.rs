//! Carries out the requests of the control socket.

use std::sync::Arc;

use base64ct::{Base64, Encoding};
use septa_driver::{
    Node,
    cluster::{self, CacheOptions, CacheStats, Cluster, LeaveError, Member, Problem, Status, WriteLevel},
    inspect::{self, Refusal},
};
use serde_json::{Value, json};

use super::{Request, follow::follow};
use crate::{
    args::Writes,
    failure::Failure,
    packages::{Events, Service},
    settings::advice,
};

/// A running node, and its cluster or its packages.
#[derive(Clone)]
pub(crate) struct Target {
    pub(crate) node: Node,
    pub(crate) cluster: Option<Cluster>,
    pub(crate) packages: Option<Arc<Service>>,
}

impl Target {
    pub(crate) fn of_packages(service: Arc<Service>) -> Self {
        Self { node: service.node.clone(), cluster: None, packages: Some(service) }
    }

    /// Hands off the node's data and leaves its cluster. Can be repeated.
    ///
    /// Returns a problem if data has ended with the cluster.
    pub(crate) async fn leave(&self) -> Result<Option<Problem>, Failure> {
        let Some(cluster) = &self.cluster else { return Ok(None) };
        match cluster.leave().await {
            Ok(()) => Ok(cluster
                .problems()
                .into_iter()
                .find(|problem| matches!(problem, Problem::LastMember | Problem::CacheLost))),
            Err(error @ LeaveError::CutOff) => Err(Failure::explain(error, error.hint(), "see the node's log")),
            Err(LeaveError::NotSaved) => Err(not_saved(cluster, "its latest writes end with the last member")),
            Err(_) => Err(Failure::new(
                "the other members did not confirm the hand-off in time, so they treat this node as crashed",
                "check the network, or pass a longer --leave-timeout to septa node",
            )),
        }
    }

    /// Works like [`leave`](Self::leave), but a loss is a failure, and a member without a successor keeps its data.
    async fn hand_off(&self) -> Result<(), Failure> {
        let cluster = self.cluster()?;
        if cluster.is_ready() && !cluster.problems().iter().any(|problem| matches!(problem, Problem::Split { .. })) {
            let stats = cluster.stats();
            let staying = cluster.members().iter().filter(|member| member.status != Status::Leaving).count();
            let has_state = stats.state.keys > 0 || stats.state.tombstones > 0;
            if staying == 1 && (stats.cache.entries > 0 || (has_state && cluster.state().flush().await.is_err())) {
                if cluster.problems().iter().any(|problem| matches!(problem, Problem::SnapshotStore { .. })) {
                    return Err(not_saved(cluster, "this node keeps it and has not left"));
                }
                return Err(Failure::new(
                    "this is the last member, so it keeps the state and the cache and has not left",
                    "start another member and check its seeds, or stop the process to discard the data",
                ));
            }
        }
        let handed_off = cluster.hand_off().await;
        if handed_off == Err(LeaveError::NotSaved) && !cluster.inspect(|instance| instance.has_left()) {
            return Err(not_saved(cluster, "this node keeps it and goes on trying"));
        }
        if let Err(error @ (LeaveError::CutOff | LeaveError::TimedOut)) = handed_off {
            let cause = if error == LeaveError::CutOff { "could be reached" } else { "confirmed the hand-off in time" };
            return Err(Failure::new(
                format_args!("no other member {cause}, so this node keeps its data and goes on trying"),
                "check the network and whether the others run, then repeat septa leave; stopping it loses the data",
            )
            .with_code((if error == LeaveError::CutOff { "unreachable" } else { "timed_out" }, true)));
        }
        self.leave().await?.map_or(Ok(()), |loss| Err(Failure::explain(&loss, loss.hint(), "see the node's log")))
    }

    #[cfg_attr(not(unix), expect(dead_code, reason = "only Unix has the control socket"))]
    pub(super) async fn answer(&self, request: Request, events: &Events) -> Result<Value, Failure> {
        let state = || self.ready_cluster().map(Cluster::state);
        let open = |name: &str, options| self.ready_cluster()?.cache(name, options).map_err(Failure::from);
        let mut response = json!({});
        match request {
            Request::Ready if self.cluster.is_none() => {}
            Request::Ready => response["problems"] = problems(self.ready_cluster()?),
            Request::Leave if self.cluster.is_none() => response["left"] = false.into(),
            Request::Leave => self.hand_off().await?,
            Request::Members => response = self.members()?,
            Request::StateGet { key } => response = entry(&key, state()?.get(&key)?),
            Request::StateSet { key, value, no_flush } => {
                state()?.set(&key, &value)?;
                self.save_write(no_flush).await?;
            }
            Request::StateDel { key, no_flush } => {
                state()?.remove(&key)?;
                self.save_write(no_flush).await?;
            }
            Request::StateList { prefix } => {
                let state = state()?;
                // A value that a program has written as another type is listed without its text.
                let listed = |key: &String| entry(key, state.get(key).unwrap_or_default());
                response["entries"] = state.keys(&prefix).iter().map(listed).collect();
            }
            Request::CacheGet { cache, key } => {
                response = entry(&key, open(&cache, CacheOptions::default())?.get(&key).await?)
            }
            Request::CachePut { cache, key, value, ttl } => {
                open(&cache, CacheOptions::ttl(ttl))?.put(key, &value).await?
            }
            Request::CacheDel { cache, key } => open(&cache, CacheOptions::default())?.remove(key).await?,
            Request::CacheClear { cache } => open(&cache, CacheOptions::default())?.clear().await?,
            Request::CacheWrite { cache, key, value: Some((value, ttl)), writes } => {
                open(&cache, CacheOptions::ttl(ttl).writes(writes.into()))?.put(key, &value).await?
            }
            Request::CacheWrite { cache, key, value: None, writes } => {
                open(&cache, CacheOptions::default().writes(writes.into()))?.remove(key).await?
            }
            Request::StateFlush => state()?.flush().await?,
            Request::StateExport => response = backup(self.ready_cluster()?),
            Request::TopicPublish { topic, message } => self.ready_cluster()?.topic(&topic).publish(&message).await?,
            Request::TopicFollow { topic, count } => follow(&self.cluster()?.topic(&topic), count, events).await?,
            Request::CacheStats => response = counters(self.cluster()?.stats().cache),
            Request::Packages { call } => response = self.packages()?.answer(&call, events).await?,
            Request::HandOver => self.packages()?.hand_over()?,
            Request::Inspect { call } => {
                let problems = self.cluster.iter().flat_map(Cluster::problems).map(advice).collect();
                let node = self.node.clone();
                let answer = tokio::task::spawn_blocking(move || inspect::answer(&node, call, Some(problems)));
                response = answer.await.map_err(Failure::bug)??;
            }
        }
        response["ok"] = true.into();
        Ok(response)
    }

    /// Waits until the store of snapshots, if there is one, has a write to the state.
    async fn save_write(&self, no_flush: bool) -> Result<(), Failure> {
        let cluster = self.cluster()?;
        if !no_flush && cluster.inspect(|instance| instance.has_store()) {
            cluster.state().flush().await?;
        }
        Ok(())
    }

    fn packages(&self) -> Result<&Service, Failure> {
        self.packages.as_deref().ok_or_else(|| {
            Failure::new("the node serves no packages", "choose another --home").with_code(("unsupported", false))
        })
    }

    fn cluster(&self) -> Result<&Cluster, Failure> {
        self.cluster.as_ref().ok_or_else(|| {
            Failure::new("the node is in no cluster", "start septa node with --cluster NAME --key-file FILE")
                .with_code(("unsupported", false))
        })
    }

    /// A node that has not found the others would report misses, and accept writes that they may never see.
    fn ready_cluster(&self) -> Result<&Cluster, Failure> {
        let cluster = self.cluster()?;
        if cluster.is_ready() {
            return Ok(cluster);
        }
        if cluster.inspect(|instance| instance.local().status) == Status::Leaving {
            return Err(Failure::new("the node is leaving or has left its cluster", "ask another member")
                .with_code(("closed", false)));
        }
        Err(match cluster.problems().first() {
            Some(problem) => {
                Failure::explain(format_args!("the node is not ready: {problem}"), problem.hint(), "see its log")
            }
            None => Failure::new("the node is not ready: it is still joining", "wait with septa ready --wait"),
        }
        .with_code(("not_ready", true)))
    }

    fn members(&self) -> Result<Value, Failure> {
        let cluster = self.cluster()?;
        let describe = |member: &Member| {
            json!({
                "peer": member.peer.to_string(),
                "local": member.peer == self.node.peer_id(),
                "address": self.node.connection(&member.peer).map(|connection| connection.remote_addr().to_string()),
                "status": member.status.to_string(),
                "incarnation": member.incarnation,
                "zone": member.zone,
                "version": member.version,
                "meta": member.meta,
            })
        };
        let members: Value = cluster.members().iter().map(describe).collect();
        Ok(json!({ "members": members, "problems": problems(cluster) }))
    }
}

fn not_saved(cluster: &Cluster, result: &str) -> Failure {
    let problems = cluster.problems();
    let of_store = problems.iter().find_map(|problem| match problem {
        Problem::SnapshotStore { cause } => Some((cause.as_str(), problem.hint())),
        _ => None,
    });
    let (cause, hint) = of_store.unwrap_or(("the store has not answered, or has an unusable snapshot", None));
    Failure::explain(format_args!("the state was not saved, so {result}: {cause}"), hint, "see the node's log")
        .with_code(("not_saved", true))
}

impl From<Writes> for WriteLevel {
    fn from(writes: Writes) -> Self {
        match writes {
            Writes::Available => Self::Available,
            Writes::Quorum => Self::Quorum,
            Writes::All => Self::All,
        }
    }
}

fn problems(cluster: &Cluster) -> Value {
    cluster.problems().iter().map(advice).collect()
}

/// The problems go with it, because a member that is cut off can lack the latest writes.
fn backup(cluster: &Cluster) -> Value {
    let (snapshot, keys) = cluster.inspect(|instance| (instance.export_state(), instance.state().stats().keys));
    json!({ "base64": Base64::encode_string(&snapshot), "keys": keys, "problems": problems(cluster) })
}

fn entry(key: &str, value: Option<Vec<u8>>) -> Value {
    match value.map(String::from_utf8).transpose() {
        Ok(text) => json!({ "key": key, "value": text }),
        Err(binary) => json!({ "key": key, "base64": Base64::encode_string(binary.as_bytes()) }),
    }
}

fn counters(stats: CacheStats) -> Value {
    json!({
        "hits": stats.hits,
        "misses": stats.misses,
        "evictions": stats.evictions,
        "entries": stats.entries,
        "bytes": stats.bytes,
        "settled": stats.is_settled,
    })
}

impl From<cluster::Error> for Failure {
    fn from(error: cluster::Error) -> Self {
        let consequence = match error {
            cluster::Error::Closed => "ask another member",
            cluster::Error::NotSaved(_) => "the node keeps the writes, and goes on trying",
            _ => "nothing was changed",
        };
        Self::explain(&error, error.hint(), consequence).with_code(error.classify())
    }
}

impl From<Refusal> for Failure {
    fn from(Refusal { error, hint, code }: Refusal) -> Self {
        Self::new(error, hint).with_code((code, false))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_are_not_text_are_sent_in_base64() {
        assert_eq!(entry("k", Some(vec![0xff, 0])), json!({ "key": "k", "base64": "/wA=" }));
    }
}
