// SPDX-License-Identifier: Apache-2.0
//! Both clients on a healthy cluster.
mod common;

use std::assert_matches;
use std::ffi::OsStr;
use std::io::{ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::task::{Context, Waker};

use common::{Random, home, noise};
use curvine::{Advice, Client, Condition, Error, OpenOptions, Options, blocking};

#[tokio::test]
async fn every_way_to_read_gives_what_was_written() {
    let (client, home) = (Client::connect().await.unwrap(), home());
    let mut random = Random::new();
    for size in [0, 1, 4097, 65_536, 65_537, 17_000_001] {
        let (path, content) = (format!("{home}/a/{size}"), noise(size));
        assert_eq!(client.write(&path, content.clone()).await.unwrap().len(), size as u64);
        let other = Client::connect().await.unwrap();
        assert!(other.read(&path).await.unwrap() == content);
        assert!(other.read_range(&path, 0, usize::MAX).await.unwrap().0 == content);
        let (file, waiting) = (client.open(&path).await.unwrap(), client.to_blocking().open(&path).unwrap());
        for _ in 0..30 {
            let (start, scale) = (random.below(size + 1), random.below(20));
            let mut buffer = vec![0; random.below(2 << scale)];
            let expected = &content[start..size.min(start + buffer.len())];
            let count = file.read_at(&mut buffer, start as u64).await.unwrap();
            assert!(&buffer[..count] == expected);
            buffer.fill(0);
            let count = waiting.read_at(&mut buffer, start as u64).unwrap();
            assert!(&buffer[..count] == expected);
            assert!(file.read_range(start as u64, buffer.len()).await.unwrap() == expected);
            assert!(client.read_range(&path, start as u64, buffer.len()).await.unwrap().0 == expected);
        }
        assert_eq!(file.read_range(u64::MAX, usize::MAX).await.unwrap(), b"");
        assert!(!matches!(file.read_at(&mut [0; 9], u64::MAX - 3).await, Ok(1..)));
    }
}

#[tokio::test]
async fn a_warm_read_ends_in_its_first_poll() {
    let (client, path) = (Client::connect().await.unwrap(), home());
    client.write(&path, noise(1 << 20)).await.unwrap();
    let file = client.open(&path).await.unwrap();
    file.advise(Advice::WillNeed(0..1 << 20)).await.unwrap();
    let mut at_once = 0;
    for _ in 0..20 {
        file.read_range(0, 1 << 20).await.unwrap();
        at_once += std::pin::pin!(file.read_range(0, 1 << 20)).poll(&mut Context::from_waker(Waker::noop())).is_ready() as u32;
    }
    assert!(at_once > 10, "{at_once}");
    assert_eq!(client.counters().network_bytes, 0);
    let blocks = file.blocks().await.unwrap();
    assert_eq!((blocks.len(), blocks[0].range.clone(), blocks[0].hosts.len()), (1, 0..1 << 20, 1));
}

#[test]
fn a_blocking_file_is_like_one_of_std() {
    let (client, other, path) = (blocking::Client::connect().unwrap(), blocking::Client::connect().unwrap(), home());
    let mut file = client.create(&path).unwrap();
    file.write_all(b"hello world").unwrap();
    assert_eq!(file.seek(SeekFrom::End(-5)).unwrap(), 6);
    file.write_all(b"there").unwrap();
    assert_eq!(file.seek(SeekFrom::Current(-12)).unwrap_err().kind(), ErrorKind::InvalidInput);
    file.flush().unwrap();
    assert_eq!(other.read(&path).unwrap(), b"hello there");
    file.set_len(5).unwrap();
    file.sync_all().unwrap();
    file.close().unwrap();
    client.open_with(&path, OpenOptions::new().append()).unwrap().write_all(b"!").unwrap(); // only dropped
    let (mut text, mut reader) = (String::new(), other.open(&path).unwrap());
    reader.read_to_string(&mut text).unwrap();
    assert_eq!(text, "hello!");
    assert!(reader.write(b"x").is_err());
    reader.close().unwrap();
    assert_eq!(client.open_with(&path, OpenOptions::new().create_new()).unwrap_err().kind(), ErrorKind::AlreadyExists);
    assert_eq!(client.open_with(&path, OpenOptions::new().create()).unwrap().len(), 6);
    assert_eq!(client.create(&path).unwrap().len(), 0);
}

#[test]
fn publishing_keeps_its_conditions() {
    let (client, path) = (blocking::Client::connect().unwrap(), home());
    let publish = |content: &[u8], condition| {
        let mut file = client.open_with(&path, OpenOptions::new().unnamed()).unwrap();
        file.write_all(content).unwrap();
        file.publish(condition)
    };
    let first = publish(b"1", Condition::IfAbsent).unwrap();
    let same = Condition::IfSame { inode: first.inode(), version: first.version() };
    assert_eq!(publish(b"2", Condition::IfAbsent).unwrap_err().kind(), ErrorKind::AlreadyExists);
    publish(b"3", same).unwrap();
    assert!(Error::of(&publish(b"4", same).unwrap_err()).unwrap().is_conflict());
    client.open_with(&path, OpenOptions::new().unnamed()).unwrap().write_all(b"5").unwrap();
    assert_eq!(client.read(&path).unwrap(), b"3");
}

#[test]
fn names_are_made_listed_and_removed() {
    let (client, home) = (blocking::Client::connect().unwrap(), home());
    let at = |name: &str| format!("{home}/{name}");
    for path in [&at("many"), &at("many"), "/"] {
        client.create_dir_all(path).unwrap();
    }
    std::thread::scope(|threads| {
        for first in 0..20 {
            let (client, at) = (&client, &at);
            threads
                .spawn(move || (first..1100).step_by(20).for_each(|i| client.create_dir(at(&format!("many/{i:04}"))).unwrap()));
        }
    });
    let names = |listing: blocking::ReadDir| listing.map(|entry| entry.unwrap().name.into_string().unwrap()).collect::<Vec<_>>();
    assert_eq!(names(client.read_dir(at("many"))), (0..1100).map(|i| format!("{i:04}")).collect::<Vec<_>>());
    assert_eq!(names(client.read_dir_after(at("many"), "1097x")), ["1098", "1099"]);
    assert_eq!(client.read_dir(at("missing")).map(|entry| entry.unwrap_err().kind()).collect::<Vec<_>>(), [ErrorKind::NotFound]);

    let odd = Path::new(&home).join(OsStr::from_bytes(b"\xff\n"));
    client.write(&odd, "odd").unwrap();
    client.symlink(&odd, at("link")).unwrap();
    assert_eq!(client.read_link(at("link")).unwrap(), odd);
    assert!(client.metadata(at("link")).unwrap().is_file() && client.symlink_metadata(at("link")).unwrap().is_symlink());
    assert_eq!(client.rename_no_replace(&odd, at("link")).unwrap_err().kind(), ErrorKind::AlreadyExists);
    client.rename(&odd, at("link")).unwrap();
    assert_eq!(client.create_dir_all(at("link")).unwrap_err().kind(), ErrorKind::AlreadyExists);
    assert_eq!(client.read(&home).unwrap_err().kind(), ErrorKind::IsADirectory);
    assert_eq!(client.remove_dir(&home).unwrap_err().kind(), ErrorKind::DirectoryNotEmpty);
    client.remove_file(at("link")).unwrap();
    client.remove_dir_all(at("many")).unwrap();
    client.remove_dir(&home).unwrap();
}

#[tokio::test]
async fn all_spellings_of_a_path_reach_one_file() {
    let (client, home) = (Client::connect().await.unwrap(), home());
    for prefix in [":", "cv://", "curvine://", "cv://default"] {
        client.write(format!("{prefix}{home}/d/f"), prefix).await.unwrap();
        assert_eq!(client.read(format!("{home}/d/f")).await.unwrap(), prefix.as_bytes());
        client.remove_dir_all(format!("{prefix}{home}/d")).await.unwrap();
        assert_eq!(client.metadata(format!("{home}/d")).await.unwrap_err().kind(), ErrorKind::NotFound);
    }
}

#[tokio::test]
async fn wrong_and_denied_paths_are_named() {
    let (client, path) = (Client::connect().await.unwrap(), home());
    assert_eq!(client.open(&path).await.unwrap_err().to_string(), format!("cannot open {path}: No such file or directory"));
    assert!(client.open("relative").await.unwrap_err().to_string().contains("must begin with a slash"));
    assert_eq!(client.remove_dir_all("/a\0b").await.unwrap_err().kind(), ErrorKind::InvalidInput);
    if !common::is_root() {
        return;
    }
    client.write(&path, "secret").await.unwrap();
    client.set_mode(&path, 0o600).await.unwrap();
    let stranger = Options::new().user(54321, 54321, []).connect().await.unwrap();
    assert_eq!(stranger.read(&path).await.unwrap_err().kind(), ErrorKind::PermissionDenied);
    assert_eq!(stranger.remove_dir_all(&path).await.unwrap_err().kind(), ErrorKind::PermissionDenied);
}

#[tokio::test(flavor = "multi_thread")]
async fn futures_and_clients_may_be_dropped_in_flight() {
    fn start_and_drop(call: impl Future) {
        drop(std::pin::pin!(call).poll(&mut Context::from_waker(Waker::noop())));
    }
    let (home, content) = (home(), noise(300_000));
    let other = Client::connect().await.unwrap();
    other.write(format!("{home}/old"), content.clone()).await.unwrap();
    for round in 0..20 {
        let (client, path) = (Client::connect().await.unwrap(), format!("{home}/{round}"));
        let file = client.create(&path).await.unwrap();
        start_and_drop(file.write_all_at(content.clone(), 0));
        file.close().await.unwrap();
        assert!(other.read(&path).await.unwrap() == content);
        let file = client.open(format!("{home}/old")).await.unwrap();
        start_and_drop(file.read_at(&mut vec![0; 300_000], 0));
        start_and_drop(client.open(&path));
        let file = client.open_with(format!("{home}/never"), OpenOptions::new().unnamed()).await.unwrap();
        start_and_drop(file.write_all_at(content.clone(), 0));
        // One poll takes all steps of a write, if each answer comes before this thread looks for it.
        start_and_drop(client.write(format!("{path}.perhaps"), "x"));
    }
    for round in 0..20 {
        let found = other.read(format!("{home}/{round}.perhaps")).await.map_err(|error| error.kind());
        assert_matches!(found.as_deref(), Ok(b"x") | Err(ErrorKind::NotFound));
    }
    assert_eq!(other.metadata(format!("{home}/never")).await.unwrap_err().kind(), ErrorKind::NotFound);
}
