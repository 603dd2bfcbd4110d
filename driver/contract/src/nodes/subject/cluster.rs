//! The cluster of a node under test.

use septa_cluster::{
    CacheOptions, ClusterOptions, Decode, Encode, Error, Instance, LeaveError, Output, Problem,
    cache::{Bucket, Outcome, RequestId},
};
use septa_driver::cluster::JoinError;

use super::{
    hosted::Hosted,
    node::{Inner, Subject},
};

const CACHE: &str = "prices";

pub(in crate::nodes) enum Cluster {
    Async(septa_driver::cluster::Cluster),
    Host(Hosted<septa_cluster::Cluster>),
}

impl Subject {
    /// An error has the problems that keep the instance out.
    pub(in crate::nodes) async fn join(&self, options: ClusterOptions) -> Result<Cluster, Vec<Problem>> {
        match &self.inner {
            Inner::Async { node, .. } => match septa_driver::cluster::Cluster::join(node, options).await {
                Ok(cluster) => Ok(Cluster::Async(cluster)),
                Err(JoinError::NotAdmitted(problems)) => Err(problems),
                Err(error) => panic!("{error}"),
            },
            Inner::Host { embedded, .. } => {
                let hosted =
                    Hosted::run(embedded, |host, now| options.run_on(host, now, self.runtime.unix_time()).unwrap());
                let joined = hosted
                    .event(|output| if let Output::Joined(result) = output { Some(result.clone()) } else { None });
                joined.await.inspect_err(|_| hosted.stop())?;
                Ok(Cluster::Host(hosted))
            }
        }
    }
}

impl Cluster {
    pub(in crate::nodes) fn inspect<T>(&self, read: impl FnOnce(&Instance) -> T) -> T {
        match self {
            Self::Async(cluster) => cluster.inspect(read),
            Self::Host(hosted) => hosted.with(|cluster, _| read(cluster.instance())),
        }
    }

    pub(in crate::nodes) fn problems(&self) -> Vec<Problem> {
        match self {
            Self::Async(cluster) => cluster.problems(),
            Self::Host(hosted) => hosted.with(|cluster, _| cluster.problems()),
        }
    }

    pub(in crate::nodes) fn get_state<V: Decode>(&self, key: &str) -> Result<Option<V>, septa_cluster::Error> {
        match self {
            Self::Async(cluster) => cluster.state().get(key),
            Self::Host(hosted) => hosted.with(|cluster, _| cluster.get_state(key)),
        }
    }

    pub(in crate::nodes) fn set_state<V: Encode + ?Sized>(&self, key: &str, value: &V) -> Result<(), Error> {
        match self {
            Self::Async(cluster) => cluster.state().set(key, value),
            Self::Host(hosted) => hosted.with(|cluster, now| cluster.set_state(now, key, value)),
        }
    }

    pub(in crate::nodes) async fn get<V: Decode>(&self, key: &str) -> Result<Option<V>, Error> {
        match self {
            Self::Async(cluster) => cluster.cache(CACHE, CacheOptions::default())?.get(key).await,
            Self::Host(hosted) => {
                outcome(hosted, hosted.with(|cluster, now| cluster.get::<V>(now, &bucket(), key))?).await.into_value()
            }
        }
    }

    pub(in crate::nodes) async fn put<V: Encode>(&self, key: &str, value: &V) {
        match self {
            Self::Async(cluster) => {
                cluster.cache(CACHE, CacheOptions::default()).unwrap().put(key, value).await.unwrap()
            }
            Self::Host(hosted) => {
                let request = hosted.with(|cluster, now| cluster.put(now, &bucket(), key, value)).unwrap();
                assert_eq!(outcome(hosted, request).await, Outcome::Done);
            }
        }
    }

    pub(in crate::nodes) async fn leave(&self) -> Result<(), LeaveError> {
        match self {
            Self::Async(cluster) => cluster.leave().await,
            Self::Host(hosted) => {
                hosted.with(|cluster, now| cluster.leave(now));
                hosted.event(|output| if let Output::Left(result) = output { Some(*result) } else { None }).await
            }
        }
    }
}

fn bucket() -> Bucket {
    CacheOptions::default().into_bucket(CACHE).unwrap()
}

async fn outcome(hosted: &Hosted<septa_cluster::Cluster>, request: RequestId) -> Outcome {
    let own = |output: &Output| match output {
        Output::Outcome(id, outcome) if *id == request => Some(outcome.clone()),
        _ => None,
    };
    hosted.event(own).await
}
