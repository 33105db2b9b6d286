// SPDX-License-Identifier: Apache-2.0
//! The Curvine file cache, without a mount. [`Client`] is async and works on any executor; [`blocking::Client`] waits.
//!
//! ```no_run
//! # async fn example() -> std::io::Result<()> {
//! let client = curvine::Client::connect().await?;
//! client.write("/runs/notes.txt", "appears whole or not at all").await?;
//! let file = client.open("/runs/notes.txt").await?;
//! assert_eq!(file.read_range(0, 7).await?, b"appears");
//! # Ok(())
//! # }
//! ```
//!
//! Paths are absolute in the cluster's namespace. Errors are [`std::io::Error`]s with an [`Error`] inside.
//!
//! Dropping a future is safe, but does not cancel its request: a change may still happen. The request ends at its deadline.

pub mod blocking;
mod client;
mod error;
mod file;
mod metadata;
mod oneshot;
mod options;
mod request;
mod session;
pub mod urls;

pub use client::{Client, ReadDir};
pub use error::Error;
pub use file::{Advice, Block, Condition, File, OpenOptions};
pub use metadata::{Counters, DirEntry, Metadata};
pub use options::Options;
