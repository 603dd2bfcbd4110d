//! Types, tags and limits of values.

use std::{assert_matches, collections::BTreeMap, time::Duration};

use septa_driver::cluster::{Bytes, CacheError, CacheOptions, Error, LoadError, Tag, Value};
use serde::{Deserialize, Serialize};

use super::{Site, options};

#[derive(Serialize, Deserialize, PartialEq, Debug)]
struct Price<T, const VERSION: u32>(T);

impl<T: Serialize + for<'a> Deserialize<'a>, const VERSION: u32> Value for Price<T, VERSION> {
    const TAG: Tag = Tag::new("Price", VERSION);
}

/// Instances of different releases must agree on them.
#[test]
fn tags_never_change() {
    let tags = [Tag::BYTES, Tag::new("Price", 1), Vec::<u32>::TAG, Option::<bool>::TAG];
    assert_eq!(format!("{tags:x?}"), "[Tag(0), Tag(1974ac5f0e4de39d), Tag(b3838633901f2931), Tag(60f702ac8ad7eef1)]");
}

#[test]
fn another_type_or_version_is_a_miss() {
    let (site, cluster, cache) = Site::alone(CacheOptions::default());
    let state = cluster.state();
    state.set("sku", &Price::<u32, 1>(5)).unwrap();
    assert_eq!(state.get("sku"), Ok(Some(Price::<u32, 1>(5))));
    assert!(state.get::<Price<u32, 2>>("sku").is_err() && state.get::<String>("sku").is_err());
    assert!(state.set("limit", &Some(f64::INFINITY)).is_err() && state.set("limit", &Some(None::<u32>)).is_err());
    assert_eq!(state.get::<Option<f64>>("limit"), Ok(None));
    site.run(async {
        cache.put("sku", &Price::<u32, 1>(5)).await.unwrap();
        assert_eq!(cache.get("sku").await, Ok(Some(Price::<u32, 1>(5))));
        assert_eq!(cache.get::<Price<u32, 2>>("sku").await, Ok(None));
        assert_eq!(cache.get::<u32>("sku").await, Ok(None));
        assert_eq!((cluster.stats().cache.hits, cluster.stats().cache.misses), (1, 2));
        cache.get_or_load("sku", async || Ok::<_, ()>(Price::<u32, 2>(6))).await.unwrap();
        assert_eq!(cache.get("sku").await, Ok(Some(Price::<u32, 2>(6))));
    });
}

#[test]
fn a_load_replaces_a_value_whose_type_changed_without_its_tag() {
    let (site, _, cache) = Site::alone(CacheOptions::default());
    site.run(async {
        cache.put("sku", &Price::<u32, 1>(5)).await.unwrap();
        assert_eq!(cache.get::<Price<bool, 1>>("sku").await, Ok(None));
        cache.get_or_load("sku", async || Ok::<_, ()>(Price::<bool, 1>(true))).await.unwrap();
        assert_eq!(cache.get("sku").await, Ok(Some(Price::<bool, 1>(true))));
    });
}

#[test]
fn text_bytes_and_numbers_need_no_declaration() {
    let (site, cluster, cache) = Site::alone(CacheOptions::default());
    let state = cluster.state();
    state.set("a/empty", "").unwrap();
    state.set("a/bytes", b"\xff").unwrap();
    state.set("number", &5).unwrap();
    assert_eq!((state.get("a/empty"), state.get("number")), (Ok(Some(Bytes::new())), Ok(Some(5_u64))));
    assert_eq!((state.get("a/bytes"), state.get::<String>("a/bytes").is_err()), (Ok(Some(vec![255_u8])), true));
    assert_eq!(state.keys("a/"), ["a/bytes", "a/empty"]);
    state.remove("a/bytes").unwrap();
    assert_eq!(state.keys(""), ["a/empty", "number"]);
    site.run(async {
        cache.put([0, 1], &None::<String>).await.unwrap();
        assert_eq!(cache.get([0, 1]).await, Ok(Some(None::<String>)));
    });
}

#[test]
fn clear_empties_only_its_own_cache() {
    let (site, cluster, prices) = Site::alone(CacheOptions::default());
    let stock = cluster.cache("stock", CacheOptions::default()).unwrap();
    site.run(async {
        prices.put("sku", &1).await.unwrap();
        stock.put("sku", &2).await.unwrap();
        prices.clear().await.unwrap();
        assert_eq!((prices.get::<u32>("sku").await, stock.get("sku").await), (Ok(None), Ok(Some(2))));
    });
}

#[test]
fn invalid_options_keys_and_values_are_refused() {
    let (site, cluster, cache) = Site::alone(CacheOptions::default());
    let open = |len, options| cluster.cache(&"n".repeat(len), options).map(drop);
    assert_eq!(open(127, CacheOptions::default()), Ok(()));
    assert_matches!(open(128, CacheOptions::default()), Err(Error::Cache(CacheError::TooLong { .. })));
    assert_eq!(open(1, CacheOptions::ttl(Duration::ZERO)), Err(Error::ZeroOption("ttl")));
    assert_eq!(open(1, CacheOptions::default().load_timeout(Duration::ZERO)), Err(Error::ZeroOption("load_timeout")));
    site.run(async {
        let no_json = Price::<_, 1>(BTreeMap::from([((1, 2), 3)]));
        assert_matches!(cache.put("sku", &no_json).await, Err(Error::Encode(_)));
        assert_matches!(cache.get_or_load([0; 5000], async || Ok::<_, ()>(1)).await, Err(LoadError::Refused(_)));
    });
}

#[test]
fn the_memory_limit_applies_to_the_cache() {
    let site = Site::new([1]);
    let cluster = site.join(0, options(1).max_bytes(100_000)).unwrap();
    let cache = cluster.cache("prices", CacheOptions::default()).unwrap();
    (0..200).for_each(|key| site.run(cache.put([key], &[0; 1000])).unwrap());
    let stats = cluster.stats().cache;
    assert!(stats.bytes <= 100_000 && stats.evictions >= 100, "{stats:?}");
}
