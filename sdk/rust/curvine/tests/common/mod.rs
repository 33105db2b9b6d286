// SPDX-License-Identifier: Apache-2.0
//! The cluster that tests/external/sdk/with-cluster has started. The tests of curvine-object-store use this file, too.
#![allow(dead_code)]
use std::process::Command;
use std::sync::Once;
use std::sync::atomic::{AtomicU32, Ordering};

/// A path that no other test uses.
pub fn home() -> String {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    assert!(std::env::var_os("CURVINE_LOCAL").is_some(), "the tests need their cluster: make rust-check");
    static TOPS: Once = Once::new();
    TOPS.call_once(|| run(&["cv", "fs", "mkdir", "-p", ":/tests", ":/default"]));
    format!("/tests/{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed))
}

/// Over a unix socket, only root may act for another user.
pub fn is_root() -> bool {
    std::os::unix::fs::MetadataExt::uid(&std::fs::metadata("/proc/self").unwrap()) == 0
}

pub fn run(words: &[&str]) {
    let output = Command::new(words[0]).args(&words[1..]).output().unwrap();
    assert!(output.status.success(), "{words:?}: {output:?}");
}

/// Runs a command when it is dropped, also after a panic.
pub struct Finally(pub &'static [&'static str]);

impl Drop for Finally {
    fn drop(&mut self) {
        run(self.0);
    }
}

/// Seeded by SEED. A test that fails shows the seed.
pub struct Random(u64);

impl Random {
    pub fn new() -> Self {
        let seed = std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap());
        println!("SEED={seed}");
        Self(seed)
    }

    pub fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        (self.0 >> 33) as usize % limit
    }
}

/// The period is a prime, so a piece in the wrong place shows.
pub fn noise(length: usize) -> Vec<u8> {
    let mut random = Random::new();
    let mut bytes = (0..10_007).map(|_| random.below(256) as u8).collect::<Vec<_>>().repeat(length / 10_007 + 1);
    bytes.truncate(length);
    bytes
}
