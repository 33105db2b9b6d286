// SPDX-License-Identifier: Apache-2.0
//! tests/bench/figures-rust runs this, and says what it measures. Arguments: DIRECTORY MOUNT ROUNDS
use std::io::Read;
use std::time::Instant;
use std::{fs, thread};

use curvine::blocking::Client;
use curvine_object_store::CurvineStore;
use futures_util::{StreamExt, stream};
use object_store::ObjectStoreExt;

const READ_BYTES: usize = 256 << 10;
const FILE_MIB: usize = 256;
const PASSES: usize = 12;
const SMALL_BYTES: usize = 16 << 10;
const SMALL_FILES: usize = 2000;
const SMALL_READS: usize = 5 * SMALL_FILES;

/// The two take turns. The first round warms caches, and does not count.
fn compare(row: &str, other: &str, rounds: usize, amount: usize, sides: [&dyn Fn(); 2]) {
    for round in 0..=rounds {
        for (side, column) in sides.iter().zip(["curvine", other]) {
            let began = Instant::now();
            side();
            if round > 0 {
                println!("figure|{row}|{column}|{}", amount as f64 / began.elapsed().as_secs_f64());
            }
        }
    }
}

fn drain<R: Read>(open: impl Fn() -> R) {
    let mut buffer = vec![0; READ_BYTES];
    for _ in 0..PASSES {
        let mut file = open();
        let total: usize = std::iter::repeat_with(|| file.read(&mut buffer).unwrap()).take_while(|&count| count > 0).sum();
        assert_eq!(total, FILE_MIB << 20);
    }
}

fn read_small(threads: usize, read: impl Fn(usize) -> Vec<u8> + Sync) {
    thread::scope(|scope| {
        for first in 0..threads {
            let read = &read;
            scope.spawn(move || {
                (first..SMALL_READS).step_by(threads).for_each(|i| assert_eq!(read(i % SMALL_FILES).len(), SMALL_BYTES))
            });
        }
    });
}

fn main() {
    let [_, directory, mount, rounds, ..] = &std::env::args().collect::<Vec<_>>()[..] else {
        return eprintln!("run it with: make bench T=rust");
    };
    let (client, rounds) = (Client::connect().unwrap(), rounds.parse().unwrap());
    let (in_async, runtime) = (client.to_async(), tokio::runtime::Builder::new_current_thread().build().unwrap());
    let content = (0..=250).collect::<Vec<u8>>().repeat((FILE_MIB << 20) / 250)[..FILE_MIB << 20].to_vec();
    let local = format!("{directory}/large");
    fs::write(&local, &content).unwrap();
    for i in 0..SMALL_FILES {
        client.write(format!("/small/{i}"), content[i..i + SMALL_BYTES].to_vec()).unwrap();
    }
    client.write("/large", content).unwrap();

    let page_cache = || drain(|| fs::File::open(&local).unwrap());
    compare(
        "256 KiB, blocking, MiB/s",
        "the page cache",
        rounds,
        PASSES * FILE_MIB,
        [&|| drain(|| client.open("/large").unwrap()), &page_cache],
    );
    let read_async = async || {
        let mut buffer = vec![0; READ_BYTES];
        for _ in 0..PASSES {
            let file = in_async.open("/large").await.unwrap();
            for offset in (0..FILE_MIB << 20).step_by(READ_BYTES) {
                assert_eq!(file.read_at(&mut buffer, offset as u64).await.unwrap(), READ_BYTES);
            }
        }
    };
    compare(
        "256 KiB, async, MiB/s",
        "the page cache",
        rounds,
        PASSES * FILE_MIB,
        [&|| runtime.block_on(read_async()), &page_cache],
    );

    let mounted = |threads| read_small(threads, |i| fs::read(format!("{mount}/small/{i}")).unwrap());
    for threads in [1, 8] {
        let ours = || read_small(threads, |i| client.read(format!("/small/{i}")).unwrap());
        compare(
            &format!("files of 16 KiB, blocking, {threads} at a time, files/s"),
            "the mount",
            rounds,
            SMALL_READS,
            [&ours, &|| mounted(threads)],
        );
    }
    let store = &CurvineStore::new(in_async.clone(), "/small").unwrap();
    let get = |i: usize| async move {
        assert_eq!(store.get(&(i % SMALL_FILES).to_string().into()).await.unwrap().bytes().await.unwrap().len(), SMALL_BYTES);
    };
    let ours = || runtime.block_on(stream::iter(0..SMALL_READS).for_each_concurrent(8, get));
    compare("files of 16 KiB, object_store, 8 at a time, files/s", "the mount", rounds, SMALL_READS, [&ours, &|| mounted(8)]);
}
