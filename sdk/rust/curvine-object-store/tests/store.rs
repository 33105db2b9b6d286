// SPDX-License-Identifier: Apache-2.0
//! What object_store's own tests leave out.
#[path = "../../curvine/tests/common/mod.rs"]
mod common;

use std::assert_matches;
use std::collections::BTreeSet;

use bytes::Bytes;
use common::{Random, home, noise, run};
use curvine::{Client, Options};
use curvine_object_store::CurvineStore;
use futures_util::TryStreamExt;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path;
use object_store::{Attribute, Attributes, Error, ObjectStore, ObjectStoreExt, PutMode, PutPayload};

async fn store_at(root: &str) -> CurvineStore {
    CurvineStore::new(Client::connect().await.unwrap(), root).unwrap()
}

async fn content(store: &CurvineStore, key: &str) -> Bytes {
    store.get(&key.into()).await.unwrap().bytes().await.unwrap()
}

async fn keys(store: &CurvineStore) -> Vec<String> {
    store.list(None).map_ok(|object| object.location.to_string()).try_collect().await.unwrap()
}

/// Of characters on both sides of the slash.
fn any_name(random: &mut Random) -> String {
    (0..=random.below(3)).map(|at| ["a", "é", "-", "0", "."][random.below(if at == 0 { 4 } else { 5 })]).collect()
}

#[tokio::test]
async fn pages_of_any_size_give_the_keys_in_their_order() {
    let (store, mut random) = (store_at(&home()).await, Random::new());
    let mut all = BTreeSet::<String>::new();
    while all.len() < 60 {
        let key = (0..=random.below(3)).map(|_| any_name(&mut random)).collect::<Vec<_>>().join("/");
        if !all.iter().any(|other| other.starts_with(&format!("{key}/")) || key.starts_with(&format!("{other}/"))) {
            store.put(&Path::parse(&key).unwrap(), "".into()).await.unwrap();
            all.insert(key);
        }
    }
    assert_eq!(keys(&store).await, Vec::from_iter(all.iter().cloned()));
    let start_of_a_key =
        |random: &mut Random| -> String { all.iter().nth(random.below(60)).unwrap().chars().take(random.below(6)).collect() };
    for round in 0..60 {
        let prefix = if round % 3 == 0 { String::new() } else { start_of_a_key(&mut random) };
        let offset = if round % 2 == 0 { String::new() } else { start_of_a_key(&mut random) };
        let delimiter = (round % 4 == 0).then(|| "/".into());
        let shown = |key: &String| match key[prefix.len()..].find('/') {
            Some(slash) if delimiter.is_some() => key[..=prefix.len() + slash].to_string(),
            _ => key.clone(),
        };
        let expected = BTreeSet::from_iter(all.iter().filter(|key| key.starts_with(&prefix) && **key > offset).map(shown));
        let mut options =
            PaginatedListOptions { offset: Some(offset.clone()), delimiter, max_keys: Some(1), ..Default::default() };
        let mut listed = Vec::new();
        loop {
            let page = store.list_paginated(Some(&prefix), options.clone()).await.unwrap();
            listed.extend(page.result.objects.iter().map(|object| object.location.to_string()));
            listed.extend(page.result.common_prefixes.iter().map(|directory| format!("{directory}/")));
            options.page_token = page.page_token;
            if options.page_token.is_none() {
                break;
            }
        }
        assert_eq!(listed, Vec::from_iter(expected), "prefix {prefix:?}, offset {offset:?}");
    }
    assert_matches!(store.list_paginated(Some("../"), Default::default()).await, Err(Error::InvalidPath { .. }));
}

#[tokio::test]
async fn symlinks_are_followed_but_not_in_circles() {
    let home = home();
    let store = store_at(&home).await;
    store.put(&"d/file".into(), "x".into()).await.unwrap();
    for (target, link) in [("..", "d/up"), ("d", "e"), ("missing", "nowhere"), ("self", "self"), ("d/file", "f")] {
        store.client().symlink(target, format!("{home}/{link}")).await.unwrap();
    }
    assert_eq!(keys(&store).await, ["d/file", "e/file", "f"]);
    assert!(store.rename(&"d".into(), &"g".into()).await.is_err());
    store.delete(&"d".into()).await.unwrap();
    assert_eq!(content(&store, "d/file").await, "x");
}

#[tokio::test]
async fn a_reader_keeps_its_object_when_it_is_replaced() {
    let (store, path, old) = (store_at(&home()).await, Path::from("large"), Bytes::from(noise(17_000_000)));
    let mut random = Random::new();
    let mut cuts = BTreeSet::from([0, old.len()]);
    cuts.extend((0..300).map(|i| random.below(if i < 10 { old.len() } else { 1 << 20 })));
    let payload: PutPayload = cuts.iter().zip(cuts.iter().skip(1)).map(|(&from, &to)| old.slice(from..to)).collect();
    store.put(&path, payload).await.unwrap();
    let ranges = store.get_ranges(&path, &[16_999_990..17_000_010, 5..5, 0..300_000]).await.unwrap();
    assert!(ranges == [old.slice(16_999_990..), Bytes::new(), old.slice(..300_000)]);
    let reader = store.get(&path).await.unwrap();
    store.put(&path, "new".into()).await.unwrap();
    assert!(reader.bytes().await.unwrap() == old);
}

#[tokio::test]
async fn an_upload_that_lacks_a_part_is_not_published() {
    let store = store_at(&home()).await;
    let mut upload = store.put_multipart(&"holes".into()).await.unwrap();
    drop(upload.put_part("first".into()));
    upload.put_part("second".into()).await.unwrap();
    assert!(upload.complete().await.unwrap_err().to_string().contains("was dropped"));
    assert!(upload.put_part("late".into()).await.is_err());
    assert!(keys(&store).await.is_empty());
}

#[tokio::test]
async fn attributes_follow_a_copy_and_a_rename_into_another_attachment() {
    let home = home();
    let store = store_at(&home).await;
    let attributes = Attributes::from_iter([(Attribute::ContentType, "text/plain"), (Attribute::Metadata("k".into()), "v")]);
    store.put_opts(&"a".into(), "text".into(), attributes.clone().into()).await.unwrap();
    run(&["cv", "mount", "--mode", "scratch", &format!(":{home}/scratch")]);
    let refusal = store_at("/mistyped").await.put(&"a".into(), "x".into()).await.unwrap_err().to_string();
    assert!(refusal.contains("cv fs mkdir :/mistyped"), "{refusal}");
    store.copy(&"a".into(), &"b".into()).await.unwrap();
    store.rename(&"b".into(), &"scratch/new/c".into()).await.unwrap();
    assert_eq!(store.get(&"scratch/new/c".into()).await.unwrap().attributes, attributes);
    assert_matches!(store.rename_if_not_exists(&"a".into(), &"scratch/new/c".into()).await, Err(Error::AlreadyExists { .. }));
    assert_eq!(keys(&store).await, ["a", "scratch/new/c"]);
}

#[tokio::test]
async fn a_writable_attachment_has_an_object_when_put_returns() {
    let (home, directory) = (home(), format!("{}/store", std::env::var("CURVINE_LOCAL").unwrap()));
    let store = store_at(&home).await;
    std::fs::create_dir(&directory).unwrap();
    run(&["cv", "mount", "--rw", &format!("file://{directory}"), &format!(":{home}")]);
    for text in ["first", "second"] {
        let put = store.put(&"d/a".into(), text.into()).await.unwrap();
        assert_eq!(std::fs::read_to_string(format!("{directory}/d/a")).unwrap(), text);
        assert_eq!(store.head(&"d/a".into()).await.unwrap().e_tag, put.e_tag);
        let update = store.put_opts(&"d/a".into(), "x".into(), PutMode::Update(put.into()).into()).await;
        assert_matches!(update, Err(Error::NotSupported { .. }));
    }
    std::fs::write(format!("{directory}/d/commit"), "winner").unwrap();
    let late = store.put_opts(&"d/commit".into(), "loser".into(), PutMode::Create.into()).await;
    assert_matches!(late, Err(Error::AlreadyExists { .. }));
    assert_eq!(content(&store, "d/commit").await, "winner");
}

#[tokio::test]
async fn a_key_counts_wherever_it_is_given() {
    let (home, file) = (home(), format!("{}/rust.key", std::env::var("CURVINE_LOCAL").unwrap()));
    store_at(&home).await.put(&"a".into(), "x".into()).await.unwrap();
    run(&["cv", "auth", "add", "rust", "--role", "read-only", "--file", &file]);
    let (url, text) = (format!("cv:/{home}/a").parse().unwrap(), std::fs::read_to_string(&file).unwrap());
    let key = text.lines().find(|line| !line.starts_with('#') && line.contains(':')).unwrap();
    for option in [("curvine.key_file", file.as_str()), ("curvine.key", key)] {
        let (store, path) = CurvineStore::from_url(&url, [option]).await.unwrap();
        assert_eq!(content(&store, path.as_ref()).await, "x");
        assert_matches!(store.delete(&path).await, Err(Error::PermissionDenied { .. }));
    }
    let refusal = CurvineStore::from_url(&url, [("curvine.key", "hunter2")]).await.unwrap_err().to_string();
    assert!(refusal.contains("key") && !refusal.contains("hunter2"), "{refusal}");
}

#[tokio::test]
async fn urls_options_and_denied_paths() {
    let home = home();
    store_at(&home).await.put(&"a b".into(), "x".into()).await.unwrap();
    let config = std::env::var("CURVINE_CONFIG").unwrap();
    let from_url =
        async |url: &str, key, value| CurvineStore::from_url(&url.parse().unwrap(), [(key, value), ("aws_region", "")]).await;
    for url in [format!("curvine:/{home}/a%20b"), format!("cv://{home}/a%20b")] {
        let (store, path) = from_url(&url, "curvine.conf.path", config.as_str()).await.unwrap();
        assert_eq!(store.head(&path).await.unwrap().size, 1);
    }
    for root in [format!(":{home}"), format!("cv://{home}")] {
        assert_eq!(store_at(&root).await.head(&"a b".into()).await.unwrap().size, 1);
    }
    let directory = format!("/default{home}");
    store_at(&directory).await.put(&"a b".into(), "in /default".into()).await.unwrap();
    let toml = std::path::Path::new(&config).with_file_name("rust.toml");
    std::fs::write(&toml, "").unwrap();
    let yaml = std::fs::read_to_string(&config).unwrap();
    let masters = yaml.lines().find_map(|line| line.strip_prefix("  masters: ")).unwrap().replace(['[', ']', '"', ' '], "");
    for (file, size) in [(config.as_str(), 11), (toml.to_str().unwrap(), 1)] {
        let url = format!("cv://default{home}/a%20b").parse().unwrap();
        let mut options = vec![("curvine.conf.path", file)];
        options.extend((size == 1).then_some(("curvine.masters", masters.as_str())));
        let (store, path) = CurvineStore::from_url(&url, options).await.unwrap();
        assert_eq!(store.head(&path).await.unwrap().size, size);
    }
    assert_matches!(from_url("cv://a", "curvine.typo", "").await, Err(Error::UnknownConfigurationKey { .. }));
    assert!(from_url("cv://a", "curvine.timeout_ms", "1s").await.unwrap_err().to_string().contains("curvine.timeout_ms is '1s'"));
    assert!(from_url("cv://127.0.0.1:1/a", "", "").await.unwrap_err().to_string().contains("curvine.masters"));

    if !common::is_root() {
        return;
    }
    let stranger = CurvineStore::new(Options::new().user(54321, 54321, []).connect().await.unwrap(), &home).unwrap();
    assert_matches!(stranger.put(&"new".into(), "x".into()).await, Err(Error::PermissionDenied { .. }));
    store_at("/").await.client().set_mode(&home, 0o700).await.unwrap();
    assert_matches!(stranger.list_with_delimiter(None).await, Err(Error::PermissionDenied { .. }));
}
