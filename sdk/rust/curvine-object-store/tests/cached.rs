// SPDX-License-Identifier: Apache-2.0
//! A local directory is the bucket. This is one test, since it stops the worker.
#[path = "../../curvine/tests/common/mod.rs"]
mod common;

use std::time::{Duration, Instant};

use common::{Finally, home, noise, run};
use curvine::{Client, Options};
use curvine_object_store::CachedStore;
use futures_util::TryStreamExt;
use object_store::local::LocalFileSystem;
use object_store::{Error, ObjectStore, ObjectStoreExt};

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
    let top = format!("{}-bucket", std::env::var("CURVINE_LOCAL").unwrap());
    for mode in ["cache", "fs"] {
        std::fs::create_dir_all(format!("{top}/{mode}")).unwrap();
        run(&["cv", "mount", "--mode", mode, &format!("file://{top}/{mode}"), &format!(":{home}-{mode}")]);
    }
    let open = async |seconds| {
        let options = Options::new().fallback_after(Duration::from_secs(seconds));
        CachedStore::new(LocalFileSystem::new_with_prefix(&top).unwrap(), &format!("file://{top}"), options).await.unwrap()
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

    store.rename(&"other".into(), &"fs/e".into()).await.unwrap();
    let keys: Vec<_> = store.list(Some(&"fs".into())).map_ok(|meta| meta.location.to_string()).try_collect().await.unwrap();
    assert_eq!(keys, ["fs/d/a", "fs/e"]);
    assert_eq!(std::fs::read_dir(format!("{top}/fs")).unwrap().count(), 0);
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
        assert!(matches!(begun.bytes().await, Err(Error::Precondition { .. })));
    }
    until_cached(&store, "cache/b").await;
}
