// SPDX-License-Identifier: Apache-2.0
//! The bucket is a local directory, or that of tests/external/sdk/rust.bats. This is one test, since it stops the worker.
#[path = "../../curvine/tests/common/mod.rs"]
mod common;

use std::assert_matches;
use std::time::{Duration, Instant};

use common::{Finally, home, noise, run};
use curvine::{Client, Options};
use curvine_object_store::CachedStore;
use futures_util::TryStreamExt;
use object_store::{Error, ObjectStore, ObjectStoreExt};

/// Its URL, its usual store, and the options of `cv mount`.
#[cfg(not(feature = "test-s3"))]
fn bucket() -> (String, impl ObjectStore, String) {
    let top = format!("{}-bucket", std::env::var("CURVINE_LOCAL").unwrap());
    for mode in ["cache", "fs"] {
        std::fs::create_dir_all(format!("{top}/{mode}")).unwrap();
    }
    (format!("file://{top}"), object_store::local::LocalFileSystem::new_with_prefix(&top).unwrap(), String::new())
}

#[cfg(feature = "test-s3")]
fn bucket() -> (String, impl ObjectStore, String) {
    let given = |name| std::env::var(format!("S3_{name}")).unwrap();
    let usual = object_store::aws::AmazonS3Builder::new()
        .with_bucket_name("data")
        .with_allow_http(true)
        .with_endpoint(given("ENDPOINT"))
        .with_region(given("REGION"))
        .with_access_key_id(given("ACCESS"))
        .with_secret_access_key(given("SECRET"));
    ("s3://data".into(), usual.build().unwrap(), given("PARAMS"))
}

async fn content(store: &CachedStore, key: &str) -> Vec<u8> {
    store.get(&key.into()).await.unwrap().bytes().await.unwrap().into()
}

async fn until_cached(store: &CachedStore, key: &str) {
    let (before, start) = (store.counters().read_bytes, Instant::now());
    while content(store, key).await.len() as u64 + before > store.counters().read_bytes {
        assert!(start.elapsed() < Duration::from_secs(60));
    }
}

#[tokio::test]
async fn reads_come_from_the_cache_or_else_from_the_same_object() {
    let (home, data) = (home(), noise(1 << 20));
    let (url, usual, params) = bucket();
    usual.put(&"cache/a".into(), "older".into()).await.unwrap();
    for mode in ["cache", "fs"] {
        let (from, to) = (format!("{url}/{mode}"), format!(":{home}-{mode}"));
        run(&["cv", "mount", "--mode", mode, &from, &to].into_iter().chain(params.split_whitespace()).collect::<Vec<_>>());
    }
    let open = async |seconds| {
        let options = Options::new().fallback_after(Duration::from_secs(seconds));
        CachedStore::new(bucket().1, &url, options).await.unwrap()
    };
    let store = open(60).await;
    run(&["cv", "sync", "pause", &format!(":{home}-fs")]);
    for key in ["cache/a", "cache/b", "cache/c", "fs/d/a", "other"] {
        store.put(&key.into(), data.clone().into()).await.unwrap();
    }
    for key in ["cache/a", "fs/d/a", "other"] {
        assert!(content(&store, key).await == data);
    }
    assert_eq!(store.get_ranges(&"cache/a".into(), &[1..3, 9..10]).await.unwrap(), [&data[1..3], &data[9..10]]);
    assert_eq!(store.counters().read_bytes, data.len() as u64 + 3);

    let elsewhere = store.clone().with_endpoint("http://other.invalid");
    assert!(elsewhere.delete(&"fs/d/a".into()).await.unwrap_err().to_string().contains("aliases=none"));
    store.rename(&"other".into(), &"fs/e".into()).await.unwrap();
    let keys: Vec<_> = store.list(Some(&"fs".into())).map_ok(|meta| meta.location.to_string()).try_collect().await.unwrap();
    assert_eq!(keys, ["fs/d/a", "fs/e"]);
    assert_eq!(usual.list(Some(&"fs".into())).try_next().await.unwrap(), None);
    assert_eq!(store.list_with_delimiter(None).await.unwrap().common_prefixes, ["cache".into(), "fs".into()]);
    assert!(store.list(None).try_next().await.unwrap_err().to_string().contains("attached in mode fs"));
    let reading = Client::connect().await.unwrap().open(format!("{home}-fs/e")).await.unwrap();
    assert_eq!(reading.set_len(0).await.unwrap_err().kind(), std::io::ErrorKind::InvalidInput);
    reading.close().await.unwrap();
    run(&["cv", "umount", "-y", "--force", &format!(":{home}-fs")]);

    let store = open(1).await;
    until_cached(&store, "cache/a").await;
    {
        let _going_on = Finally(&["signal-daemon", "CONT", "cv-worker"]);
        run(&["signal-daemon", "STOP", "cv-worker"]);
        assert!(content(&store, "cache/b").await == data && store.counters().fallbacks > 0);
        let begun = store.get(&"cache/c".into()).await.unwrap();
        store.put(&"cache/c".into(), noise(2 << 20).into()).await.unwrap();
        assert_matches!(begun.bytes().await, Err(Error::Precondition { .. }));
    }
    until_cached(&store, "cache/b").await;
}
