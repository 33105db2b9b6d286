// SPDX-License-Identifier: Apache-2.0
use std::path::PathBuf;
use std::time::Duration;
use std::{fmt, io};

use crate::request::Wait;
use crate::session::Session;
use crate::{Client, blocking};

/// The settings of a client. Without any, it finds the cluster as `cv` does.
#[derive(Clone)]
pub struct Options {
    pub(crate) masters: Option<String>,
    pub(crate) config: Option<PathBuf>,
    pub(crate) key: Option<String>,
    pub(crate) key_file: Option<PathBuf>,
    pub(crate) timeout: Duration,
    pub(crate) fallback_after: Duration,
    pub(crate) memory_bytes: u64,
    pub(crate) cache_names: bool,
    pub(crate) user: Option<(u32, u32, Vec<u32>)>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            masters: None,
            config: None,
            key: None,
            key_file: None,
            timeout: Duration::from_secs(30),
            fallback_after: Duration::from_millis(1800),
            memory_bytes: 128 << 20,
            cache_names: true,
            user: None,
        }
    }
}

/// It does not show the key.
impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options").field("masters", &self.masters).field("config", &self.config).finish_non_exhaustive()
    }
}

impl Options {
    /// The defaults.
    pub fn new() -> Self {
        Self::default()
    }

    /// The masters, as `host:port,host:port`.
    pub fn masters(mut self, addresses: impl Into<String>) -> Self {
        self.masters = Some(addresses.into());
        self
    }

    /// A `curvine.yaml` that names the masters.
    pub fn config(mut self, path: impl Into<PathBuf>) -> Self {
        self.config = Some(path.into());
        self
    }

    /// The key for a closed cluster, as `ID:SECRET`. Without one, it takes the key that `cv` finds.
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.key = Some(key.into());
        self
    }

    /// A file with that key. It is read again when it changes.
    pub fn key_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.key_file = Some(path.into());
        self
    }

    /// The deadline of each request, 30 s by default. A request moves up to 16 MiB.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// How long a read by [a store's URL](crate::urls) waits for a silent cluster, 1.8 s by default.
    pub fn fallback_after(mut self, patience: Duration) -> Self {
        self.fallback_after = patience;
        self
    }

    /// The memory for read-ahead and writes, 128 MiB by default.
    pub fn memory_bytes(mut self, bytes: u64) -> Self {
        self.memory_bytes = bytes;
        self
    }

    /// On by default: a known path costs no request, and changes on other hosts still show at once. In exchange, such a change
    /// waits up to 3.3 s for this process if it is stopped.
    pub fn cache_names(mut self, on: bool) -> Self {
        self.cache_names = on;
        self
    }

    /// Acts for this user instead of the process's.
    pub fn user(mut self, uid: u32, gid: u32, groups: impl Into<Vec<u32>>) -> Self {
        self.user = Some((uid, gid, groups.into()));
        self
    }

    /// Opens a session. Waits up to the timeout for the leading master.
    pub async fn connect(self) -> io::Result<Client> {
        Wait::Async.call(move || Session::open(&self)).await.map(Client::new)
    }

    /// The same for blocking calls.
    pub fn connect_blocking(self) -> io::Result<blocking::Client> {
        Session::open(&self).map(|session| Client::new(session).to_blocking())
    }
}
