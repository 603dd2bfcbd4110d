//! Callers that wait for each other's loaders.

use std::{future::pending, panic::AssertUnwindSafe, time::Duration};

use futures_util::{
    FutureExt,
    future::{join3, join4},
};
use septa_driver::cluster::{CacheOptions, LoadError};

use super::{SECOND, Site};

type Loaded = Result<u32, &'static str>;

impl Site {
    async fn slow(&self, seconds: u32, result: Loaded) -> Loaded {
        self.simulation.sleep(seconds * SECOND).await;
        result
    }
}

#[test]
fn waiters_outlive_loaders_that_fail_or_panic() {
    let (site, _, cache) = Site::alone(CacheOptions::default());
    let (failed, panicked, third, fourth) = site.run(join4(
        cache.get_or_load("sku", || site.slow(1, Err("down"))),
        AssertUnwindSafe(cache.get_or_load("sku", async || -> Loaded { panic!("on purpose") })).catch_unwind(),
        cache.get_or_load("sku", || site.slow(1, Ok(3))),
        cache.get_or_load("sku", || site.slow(1, Ok(4))),
    ));
    assert_eq!((failed, panicked.is_err(), third, fourth), (Err(LoadError::Loader("down")), true, Ok(3), Ok(3)));
}

#[test]
fn each_caller_has_its_own_deadline() {
    let (site, cluster, _) = Site::alone(CacheOptions::default());
    let call = async |timeout: u32, load_time| {
        let cache = cluster.cache("prices", CacheOptions::default().load_timeout(timeout * SECOND)).unwrap();
        let start = site.simulation.now();
        let result = cache.get_or_load("sku", || site.slow(load_time, Ok(1))).await;
        (result, site.simulation.now().saturating_duration_since(start).as_secs())
    };
    let timed_out = |seconds| (Err(LoadError::TimedOut), seconds);
    let results = site.run(join4(call(5, 99), call(2, 1), call(7, 99), call(20, 1)));
    assert_eq!(results, (timed_out(5), timed_out(2), timed_out(7), (Ok(1), 8)));
}

#[test]
fn an_expired_value_stands_in_while_the_source_is_down() {
    let (site, _, cache) = Site::alone(CacheOptions::ttl(SECOND).stale_if_error(60 * SECOND).load_timeout(5 * SECOND));
    site.run(cache.put("sku", &1)).unwrap();
    site.wait(2);
    let load = async |result| cache.get_or_load("sku", || site.slow(1, result)).await;
    assert_eq!(site.run(join3(load(Err("down")), load(Ok(2)), cache.get::<u32>("sku"))), (Ok(1), Ok(1), Ok(None)));
    let hang = || cache.get_or_load("sku", pending::<Loaded>);
    assert_eq!(site.run(join3(hang(), hang(), hang())), (Ok(1), Ok(1), Ok(1)));
    site.wait(60);
    assert_eq!(site.run(load(Err("down"))), Err(LoadError::Loader("down")));
}

#[test]
fn a_removal_wins_over_a_load_that_began_earlier() {
    let (site, _, cache) = Site::alone(CacheOptions::default());
    assert_eq!(site.run(cache.get_or_load("sku", async || cache.remove("sku").await.map(|()| 1))), Ok(1));
    assert_eq!(site.run(cache.get::<u32>("sku")), Ok(None));
}

#[test]
fn a_value_that_is_too_long_to_store_is_still_returned() {
    let (site, _, cache) = Site::alone(CacheOptions::default());
    for len in [2 << 20, 1] {
        assert_eq!(site.run(cache.get_or_load("sku", async || Ok::<_, ()>(vec![0_u8; len]))).unwrap().len(), len);
    }
}

#[test]
fn the_longest_times_do_not_overflow() {
    let longest = Duration::MAX;
    let (site, _, cache) = Site::alone(CacheOptions::ttl(longest).stale_if_error(longest).load_timeout(longest));
    assert_eq!(site.run(cache.get_or_load("sku", || site.slow(1, Ok(1)))), Ok(1));
    assert_eq!(site.run(cache.get("sku")), Ok(Some(1)));
}

#[test]
fn a_loop_of_local_reads_yields_to_other_tasks() {
    let (_site, _, cache) = Site::alone(CacheOptions::default());
    assert_eq!((0..128).filter(|_| cache.get::<u32>("sku").now_or_never().is_none()).count(), 2);
}
